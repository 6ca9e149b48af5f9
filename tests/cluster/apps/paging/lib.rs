mod generated;

use std::time::Duration;

use generated::maroon::ext::ScanExt;
use generated::maroon::{App, Result, Status, Task, FOREVER};
use generated::*;

fn read<S: ScanExt + Clone>(mut scan: S, query: &Query, id: fn(&S::Item) -> u64) -> Result<Page> {
    if let Some(prefix) = &query.prefix {
        scan = scan.with_prefix(prefix);
    }
    let (count, size) = (scan.clone().count() as u64, query.size as usize);
    let read_page = if query.down { S::page_back } else { S::page };
    let (rows, next_page_token) = read_page(scan, size, &query.page_token)?;
    Ok(Page { ids: rows.iter().map(id).collect(), next_page_token, count })
}

impl Paging for App {
    fn put(request: Change) -> Result<Page> {
        request.items.into_iter().for_each(|mut item| item.overwrite());
        request.words.into_iter().for_each(|mut word| word.overwrite());
        for id in request.deleted {
            Item::delete(id);
        }
        Ok(Page::default())
    }

    fn list(query: Query) -> Result<Page> {
        let (owner, score, id) = (query.owner, query.score, |item: &Item| item.id);
        match query.order {
            Order::Time => read(Item::by_time(owner), &query, id),
            Order::Name => read(Item::by_name(owner), &query, id),
            Order::Code => read(Item::by_code(), &query, id),
            Order::Score => read(Item::by_score(owner), &query, id),
            Order::ScoreFrom if query.down => read(Item::by_score_up_to(owner, score), &query, id),
            Order::ScoreFrom => read(Item::by_score_from(owner, score), &query, id),
            Order::TimeBefore => {
                read(Item::by_time_before(owner, query.created, query.id), &query, id)
            }
            Order::Word => read(Word::all(), &query, |word| word.id),
            _ => read(Item::all(), &query, id),
        }
    }

    fn walk(task: &mut Task, mut query: Query) -> Result<Page> {
        let mut all = Page::default();
        loop {
            task.sleep(Duration::ZERO);
            let page = Self::list(query.clone())?;
            all.ids.extend(page.ids);
            query.page_token = page.next_page_token;
            if query.page_token.is_empty() {
                break;
            }
        }

        let mut gate = Word::get_or_default("open");
        if !gate._change.is_stored() {
            gate.changed(task, FOREVER);
        }
        Ok(all)
    }

    fn rename(task: &mut Task, query: Query) -> Result<Page> {
        let mut page = Page::default();
        for mut item in Item::by_name(query.owner).with_prefix(query.prefix.unwrap_or_default()) {
            item.name = item.name.map(|name| name + "z");
            item.save();
            page.ids.push(item.id);
            task.sleep(Duration::ZERO);
        }
        Ok(page)
    }

    fn limit(_: Bound) -> Result<Page> {
        Err(Status::unimplemented("only in TypeScript"))
    }
}
