use super::maroon::test::Sandbox;
use super::maroon::Code;
use super::Side::{Buy, Sell};
use super::*;

fn tea(side: Side, price: u32, quantity: u32) -> PlaceRequest {
    PlaceRequest { book: "tea".into(), side, price, quantity, immediate: false }
}

#[track_caller]
fn place(app: &mut Sandbox, request: PlaceRequest) -> Placed {
    let placed = app.call(orderbook::PLACE, &request).unwrap();
    assert_eq!(placed.traded + placed.waiting + placed.refused, request.quantity);
    placed
}

fn trades(placed: Placed) -> Vec<(u64, u32, u32)> {
    placed.trades.iter().map(|trade| (trade.order, trade.price, trade.quantity)).collect()
}

/// The prices and quantities of the bids, and of the asks.
fn depth(app: &mut Sandbox) -> [Vec<(u32, u64)>; 2] {
    let prices = app.call(orderbook::DEPTH, &BookKey { book: "tea".into() }).unwrap();
    [prices.bids, prices.asks].map(|side| side.iter().map(|l| (l.price, l.quantity)).collect())
}

#[test]
fn the_best_price_trades_first_and_then_the_oldest_order() {
    let app = &mut Sandbox::new();
    let [dear, first, second] = [102, 101, 101].map(|price| place(app, tea(Sell, price, 5)).id);
    let bought = place(app, tea(Buy, 102, 12));
    assert_eq!(trades(bought), [(first, 101, 5), (second, 101, 5), (dear, 102, 2)]);
    assert_eq!(depth(app), [vec![], vec![(102, 3)]]);
}

#[test]
fn sellers_get_the_highest_bid() {
    let app = &mut Sandbox::new();
    let [low, high] = [98, 99].map(|price| place(app, tea(Buy, price, 5)).id);
    assert_eq!(trades(place(app, tea(Sell, 98, 7))), [(high, 99, 5), (low, 98, 2)]);
}

#[test]
fn the_remainder_rests_unless_the_order_is_immediate() {
    let app = &mut Sandbox::new();
    place(app, tea(Sell, 100, 3));
    assert_eq!(place(app, PlaceRequest { immediate: true, ..tea(Buy, 100, 10) }).refused, 7);
    place(app, tea(Sell, 100, 3));
    assert_eq!(place(app, tea(Buy, 100, 10)).waiting, 7);
    assert_eq!(depth(app), [vec![(100, 7)], vec![]]);
}

#[test]
fn one_call_makes_a_limited_number_of_trades() {
    let app = &mut Sandbox::new();
    for _ in 0..=MAX_TRADES {
        place(app, tea(Sell, 100, 1));
    }
    assert_eq!(place(app, tea(Buy, 100, MAX_TRADES as u32 + 10)).refused, 10);
    assert_eq!(place(app, tea(Buy, 100, 10)).waiting, 9);
}

#[test]
fn a_cancelled_order_leaves_the_book() -> Result<()> {
    let app = &mut Sandbox::new();
    let [first, id, last] = [1, 2, 3].map(|quantity| place(app, tea(Sell, 100, quantity)).id);
    assert_eq!(app.call(orderbook::CANCEL, &OrderKey { id })?.quantity, 2);
    assert_eq!(app.call(orderbook::CANCEL, &OrderKey { id }).unwrap_err().code(), Code::NotFound);
    assert_eq!(trades(place(app, tea(Buy, 100, 9))), [(first, 100, 1), (last, 100, 3)]);
    Ok(())
}

#[test]
fn books_do_not_mix() -> Result<()> {
    let app = &mut Sandbox::new();
    for request in [tea(Sell, 100, 1), tea(Sell, 103, 1), tea(Buy, 90, 2)] {
        place(app, request);
    }
    assert_eq!(place(app, PlaceRequest { book: "coffee".into(), ..tea(Buy, 100, 1) }).traded, 0);
    let best = app.call(orderbook::BEST, &BookKey { book: "tea".into() })?;
    assert_eq!([best.bid, best.ask].map(|level| level.unwrap().price), [90, 100]);
    Ok(())
}

#[test]
fn an_incomplete_order_is_refused() {
    let app = &mut Sandbox::new();
    for request in [tea(Side::Unspecified, 1, 1), tea(Buy, 0, 1), tea(Buy, 1, 0)] {
        assert_eq!(app.call(orderbook::PLACE, &request).unwrap_err().code(), Code::InvalidArgument);
    }
}

#[test]
fn the_book_never_crosses_and_loses_nothing() {
    let app = &mut Sandbox::new();
    let (mut random, mut resting) = (1u32, 0u64);
    for _ in 0..300 {
        random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let side = if random >> 31 == 0 { Buy } else { Sell };
        let placed = place(app, tea(side, 95 + (random >> 24) % 10, 1 + (random >> 20) % 9));
        resting = resting + u64::from(placed.waiting) - u64::from(placed.traded);
        let [bids, asks] = depth(app);
        assert!(bids.is_empty() || asks.is_empty() || bids[0].0 < asks[0].0);
        assert_eq!(bids.iter().chain(&asks).map(|level| level.1).sum::<u64>(), resting);
    }
}
