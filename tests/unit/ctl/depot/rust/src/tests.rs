use super::maroon::test::Sandbox;
use super::*;

fn item(sku: &str, stock: u64, shelf: u32) -> Item {
    Item { sku: sku.into(), stock, shelf, ..Default::default() }
}

#[test]
fn a_deployment_checks_and_migrates_rows() {
    let mut app = Sandbox::with_crashes().starting_with("versions/old");
    app.seed(&item("tea", 5, 1));
    app.seed(&item("mate", 0, 1));
    assert!(app.try_deploy(".", &[]).unwrap_err().message().contains("by_shelf"));
    app.seed(&item("mate", 0, 2));
    app.deploy(".");
    assert_eq!(app.call(depot::FIND, &item("tea", 0, 0)), Ok(item("tea", 5, 1)));
}

#[test]
fn paused_calls_are_repaired() {
    let mut app = Sandbox::new().starting_with("versions/old");
    app.seed(&item("tea", 5, 1));
    let [first, second, third] = [(); 3].map(|_| app.begin(depot::SHIP, &item("tea", 0, 0)));
    assert_eq!(app.paused(&first), None);
    app.skip(Duration::from_secs(4 * 86_400));
    assert!(app.paused(&first).unwrap().contains("divide by zero"));
    assert!(app.try_deploy(".", &["waiting-calls"]).is_ok());
    assert!(app.repair_dry_run().contains("move"));
    app.repair(&first);
    assert_eq!(app.finish(first), Ok(item("tea", 4, 1)));
    app.repair_at(&second, depot::RECOVER, Some(&item("other", 0, 0)));
    assert_eq!(app.finish(second), Ok(item("other", 0, 0)));
    app.repair_all();
    assert_eq!(app.finish(third), Ok(item("tea", 3, 1)));
}

#[test]
#[should_panic(expected = "src/lib.rs:18")]
fn waiting_for_a_paused_call_panics() {
    let _ = Sandbox::new().starting_with("versions/old").call(depot::SHIP, &item("tea", 0, 0));
}

/// A scan remembers 2,000 of these keys, and 222 of rows that left its range.
#[test]
fn scans_return_moved_rows_once_or_pause() {
    let mut app = Sandbox::new();
    for (rows, batch, raise, detour) in [
        (20, 1, 250, false),
        (20, 1, -250, false),
        (20, 3, 5000, false),
        (20, 1, 250, true),
        (20, 10, 5000, true),
        (20, 10, -5000, true),
        (600, 200, 100000, true),
        (2100, 500, 0, false),
        (2100, 2, 350, false),
        (2100, 2100, 1000000, false),
    ] {
        let sweep = Sweep { rows, batch, raise, detour, ..Default::default() };
        let call = app.begin(depot::REPRICE, &sweep);
        assert_eq!(app.finish(call).unwrap().rows, rows);
    }

    let chain = Sweep { rows: 300, batch: 1, chain: true, ..Default::default() };
    assert_eq!(app.call(depot::REPRICE, &chain).unwrap().rows, 300);

    for (rows, batch, detour) in [(2100, 100, false), (300, 250, true)] {
        let sweep = Sweep { rows, batch, raise: 1000000, detour, ..Default::default() };
        let call = app.begin(depot::REPRICE, &sweep);
        app.skip(Duration::from_secs(1));
        let reason = app.paused(&call).unwrap();
        assert!(reason.contains("Price::by_cents: the call has moved too many"));
    }
}
