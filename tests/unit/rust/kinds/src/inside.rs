//! Checks that run inside the module. A failed assertion reaches the test as an error.
#![allow(unsafe_op_in_unsafe_fn)]

use std::alloc::{alloc_zeroed, dealloc, realloc, Layout};
use std::collections::HashMap;

use super::maroon::{log, Timestamp};
use super::*;

pub fn run(name: &str, number: u32) -> Result<String> {
    match name {
        "rows" => rows(),
        "scans" => scans(),
        "prefixes" => prefixes(),
        "heap" => unsafe { heap() },
        "exhaust" => {
            let buffer = Vec::<u8>::with_capacity(number as usize);
            return Ok(format!("{:p}", buffer.as_ptr()));
        }
        "fill" => {
            let buffers: Vec<_> = (0..50).map(|_| Vec::<u8>::with_capacity(1 << 20)).collect();
            return Ok(format!("{:p}", buffers[number as usize].as_ptr()));
        }
        "hash" => {
            let map: HashMap<u32, ()> = (0..20).map(|n| (n, ())).collect();
            return Ok(map.keys().map(|n| n.to_string() + " ").collect());
        }
        "panic" => {
            document("lost").insert();
            panic!("line {} of {number}", line!());
        }
        "subtract" => return Ok((number - 1).to_string()),
        "clock" => return Ok(std::time::UNIX_EPOCH.elapsed().is_ok().to_string()),
        "sleep" => std::thread::sleep(seconds(1)),
        "slice" => return Ok("é"[number as usize..].into()),
        "forever" => return Ok((maroon::now() + FOREVER).to_string()),
        "last second" => {
            let time = Some(Timestamp::from_unix(253_402_300_799, 0) + seconds(number));
            Entry { time, ..entry("a", 1) }.overwrite();
        }
        "first second" => {
            let time = Some(Timestamp::from_unix(-62_135_596_800, 0) - seconds(number));
            let known = Some(Known { time, ..Default::default() });
            values::echo::begin(&Everything { known, ..Default::default() });
        }
        "default bound" => document(&"x".repeat(65)).save(),
        "narrow" => return Ok(u8::try_from(number)?.to_string()),
        "long error" => return Err(Status::data_loss("\0".to_owned() + &"é".repeat(600))),
        "long key" => return Ok(Entry::delete("123456789", 0).to_string()),
        "stale" => {
            let mut copy = document("stale").insert();
            copy.clone().save();
            copy.save();
        }
        "log" => {
            log!("number {number}");
            log!(Warning, "{}", "w".repeat(2000));
            return Ok((maroon::random() != maroon::random()).to_string());
        }
        "later" => {
            values::put::begin(&document("now"));
            values::put::later(seconds(number), &document("later"));
        }
        _ => return Ok(name.parse::<u32>()?.to_string()),
    }
    Ok(String::new())
}

fn entry(kind: &str, at: i32) -> Entry {
    Entry {
        r#type: kind.into(),
        at,
        score: f64::from(at.abs()) / 2.0,
        time: (at > 0).then(|| Timestamp::from_unix(-i64::from(at), 0)),
        token: vec![kind.as_bytes()[0], at as u8],
        ..Default::default()
    }
}

fn rows() {
    assert!(Entry::get("a", 1).is_none() && !Entry::delete("a", 1));
    let mut row = Entry::get_or_default("a", 1);
    assert!(row.r#type == "a" && row.at == 1 && !row._change.is_stored());
    row.save();
    row.score = 2.5;
    row.save();
    assert!(Entry::get("a", 1) == Some(row) && entry("a", 2).insert()._change.is_stored());
    assert!(Entry::count() == 2 && Entry::delete("a", 1) && Entry::count() == 1);

    let mut copy = Entry { score: 7.0, ..entry("a", 2) };
    copy.overwrite();
    assert!(Entry::get("a", 2).as_ref() == Some(&copy) && Entry::count() == 1);
    copy.save();
}

#[track_caller]
fn assert_rows(scan: impl DoubleEndedIterator<Item = Entry> + Clone, expected: &[i32]) {
    assert!(scan.clone().map(|row| row.at).eq(expected.iter().copied()));
    assert!(scan.clone().count() == expected.len());
    for n in 0..=expected.len() + 1 {
        assert!(scan.clone().skip(n).map(|row| row.at).eq(expected.iter().copied().skip(n)));
        let mut rest = scan.clone();
        assert!(rest.nth_back(n).map(|row| row.at) == expected.iter().copied().nth_back(n));
        assert!(rest.count() == expected.len().saturating_sub(n + 1));
    }
    assert!(scan.rev().map(|row| row.at).eq(expected.iter().rev().copied()));
}

fn scans() {
    for (kind, at) in [("a", 7), ("b", -2), ("b", -1), ("b", 1), ("b", 2), ("b", 3), ("c", 0)] {
        entry(kind, at).insert();
    }
    assert_rows(Entry::by_key("b"), &[-2, -1, 1, 2, 3]);
    assert_rows(Entry::by_key("none"), &[]);
    assert_rows(Entry::by_score("b"), &[-1, 1, -2, 2, 3]);
    assert_rows(Entry::by_score_from("b", 1.0), &[-2, 2, 3]);
    assert_rows(Entry::by_score_up_to("b", 1.0), &[-1, 1, -2, 2]);
    assert_rows(Entry::by_score_after("b", 1.0, -2), &[2, 3]);
    assert_rows(Entry::by_score_before("b", 1.0, 2), &[-1, 1, -2]);
    assert_rows(Entry::by_key_after("b", 1), &[2, 3]);
    assert_rows(Entry::by_key_before("b", 1), &[-2, -1]);
    assert_rows(Entry::by_key_from("b", 3), &[3]);
    assert_rows(Entry::by_time_up_to(None), &[-2, -1, 0]);
    assert_rows(Entry::by_time_from(Some(Timestamp::from_unix(-3, 0))), &[3, 2, 1]);
    assert!(Entry::get_by_token(b"a\x07") == Some(entry("a", 7)));
    assert!(Entry::get_by_token(b"a").is_none() && Entry::by_key("b").last().unwrap().at == 3);

    for (id, site, code) in [(1, None, Some("")), (2, Some(0), None), (3, Some(0), Some(""))] {
        Badge { id, site, code: code.map(String::from), ..Default::default() }.insert();
        assert!(Badge::get_by_code(site, code).map(|row| row.id) == (id == 3).then_some(3));
    }

    let scan = Entry::by_score("b");
    for mut row in scan.clone() {
        row.score += 10.0;
        row.save();
    }
    assert!(scan.clone().count() == 5);
    assert!(scan.map(|row| row.score).eq([10.5, 10.5, 11.0, 11.0, 11.5]));

    let mut scan = Entry::by_key("b");
    let alternate = |n| if n % 2 == 0 { scan.next() } else { scan.next_back() };
    assert!((0..7).filter_map(alternate).map(|row| row.at).eq([-2, 3, -1, 2, 1]));
    assert!(Entry::by_key("b").all(|row| Entry::delete("b", row.at)) && Entry::count() == 2);
}

#[track_caller]
fn assert_sales<const WORDS: usize>(scan: maroon::Scan<Sale, WORDS>, ids: std::ops::Range<u32>) {
    assert!(scan.clone().map(|row| row.id).eq(ids.clone()));
    assert!(scan.clone().count() == ids.len());
    assert!(scan.rev().map(|row| row.id).eq(ids.rev()));
}

fn prefixes() {
    let keys = [("a", 5), ("b", 1), ("b", 2), ("b", 2), ("b", 3), ("c", 0)];
    for (id, (shop, day)) in (0..).zip(keys) {
        Sale { shop: shop.into(), day, id, ..Default::default() }.insert();
    }
    assert_sales(Sale::all(), 0..6);
    assert_sales(Sale::all_from("b"), 1..6);
    assert_sales(Sale::all_up_to("b"), 0..5);
    assert_sales(Sale::all_after("", 0, 0), 0..6);
    assert_sales(Sale::all_after("b", 2, 2), 3..6);
    assert_sales(Sale::all_before("b", 2, 3), 0..3);
    assert_sales(Sale::with_shop("b"), 1..5);
    assert_sales(Sale::with_shop_from("b", 2), 2..5);
    assert_sales(Sale::with_shop_up_to("b", 2), 1..4);
    assert_sales(Sale::with_shop_after("b", 2, 2), 3..5);
    assert_sales(Sale::with_shop_before("b", 2, 3), 1..3);
    assert_sales(Sale::with_day("b", 2), 2..4);
    assert_sales(Sale::with_day_after("b", 2, 2), 3..4);
}

/// Random allocations must be aligned and zeroed, and must not overlap.
unsafe fn heap() {
    let mut blocks: [Option<(*mut u8, Layout)>; 32] = [None; 32];
    for _ in 0..1500 {
        let random = maroon::random() as usize;
        let (slot, size) = (random % 32, 1 + (random >> 8) % [40, 700][random >> 30 & 1]);
        let mark = slot as u8 + 1;
        let holds = |at: *mut u8, size, byte| (0..size).all(|n| at.add(n).read_volatile() == byte);
        blocks[slot] = match blocks[slot] {
            None => {
                let layout = Layout::from_size_align(size, 1 << (random >> 20 & 7)).unwrap();
                let at = alloc_zeroed(layout);
                assert!(holds(at, size, 0));
                Some((at, layout))
            }
            Some((at, layout)) if random >> 31 == 0 => {
                assert!(holds(at, layout.size(), mark));
                dealloc(at, layout);
                None
            }
            Some((at, layout)) => {
                let at = realloc(at, layout, size);
                assert!(holds(at, size.min(layout.size()), mark));
                Some((at, Layout::from_size_align(size, layout.align()).unwrap()))
            }
        };
        if let Some((at, layout)) = blocks[slot] {
            assert!(at as usize & (layout.align() - 1) == 0);
            at.write_bytes(mark, size);
        }
    }
}
