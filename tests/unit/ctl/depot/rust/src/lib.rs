mod generated;
#[cfg(test)]
mod tests;

use std::time::Duration;

use generated::maroon::{App, Result, Task};
use generated::*;

impl Depot for App {
    fn find(request: Item) -> Result<Item> {
        Ok(Item::get_or_default(&request.sku))
    }

    fn ship(task: &mut Task, request: Item) -> Result<Item> {
        task.sleep(Duration::from_secs(3 * 86_400));
        let mut item = Item::get_or_default(&request.sku);
        item.stock -= 1;
        item.save();
        Ok(item)
    }

    fn swap(task: &mut Task, request: Item) -> Result<Item> {
        let mut item = Item::get_or_default(&request.sku);
        item.stock += 1;
        item.save();
        depot::ship(task, &request)
    }

    fn recover(_: &mut Task, request: Item) -> Result<Item> {
        Ok(request)
    }

    fn reprice(task: &mut Task, sweep: Sweep) -> Result<Sweep> {
        let list = 2 * Price::count() as u32;
        for i in 0..sweep.rows {
            let (code, cents) = ((list + i).to_string(), 100 * i as i32);
            let list = list + u32::from(sweep.chain && i > 0);
            Price { code, list, cents, label: "net".into(), ..Default::default() }.insert();
        }

        let (mut scan, mut rows) = (Price::by_cents(list), 0);
        while rows <= sweep.rows {
            let next = |_| if sweep.raise < 0 { scan.next_back() } else { scan.next() };
            let mut batch: Vec<Price> = (0..sweep.batch).map_while(next).collect();
            if batch.is_empty() {
                break;
            }
            if sweep.detour {
                for price in &mut batch {
                    price.list += 1;
                    price.save();
                }
                task.sleep(Duration::ZERO);
            }
            for price in batch {
                let list = list + u32::from(sweep.chain);
                Price { list, cents: price.cents + sweep.raise, ..price }.save();
                rows += 1;
            }
            if sweep.chain && rows < sweep.rows {
                Price { list, ..Price::get(&(list + rows).to_string()).unwrap() }.save();
            }
            if sweep.batch < sweep.rows {
                task.sleep(Duration::ZERO);
            }
            assert!(sweep.rows >= 100 || scan.clone().count() as u32 == sweep.rows - rows);
        }
        Ok(Sweep { rows, ..sweep })
    }
}
