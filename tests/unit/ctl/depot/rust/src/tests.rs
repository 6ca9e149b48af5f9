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
