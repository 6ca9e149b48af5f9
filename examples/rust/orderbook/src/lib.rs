//! orderbook.v1.Orderbook: the best price trades first, and at one price the oldest order.

mod generated;
#[cfg(test)]
mod tests;

use generated::maroon::{App, Result, Status};
use generated::*;

/// The schema's bounds on `Placed.trades` and on each side of `Prices`.
const MAX_TRADES: usize = 50;
const MAX_DEPTH: usize = 20;

/// The levels of one side, with the best price first.
fn levels(book: &str, side: Side) -> impl Iterator<Item = Level> {
    let mut scan = Level::by_price(book, side);
    std::iter::from_fn(move || if side == Side::Buy { scan.next_back() } else { scan.next() })
}

impl PlaceRequest {
    fn accepts(&self, price: u32) -> bool {
        match self.side {
            Side::Buy => price <= self.price,
            _ => price >= self.price,
        }
    }
}

impl Level {
    /// Takes a quantity of one of its orders out of the book.
    fn take(&mut self, mut order: Order, quantity: u32) {
        order.quantity -= quantity;
        self.quantity -= u64::from(quantity);
        if order.quantity > 0 {
            order.save();
        } else {
            Order::delete(order.id);
            self.orders -= 1;
        }
    }

    fn save_or_delete(&mut self) {
        if self.orders > 0 {
            self.save();
        } else {
            Level::delete(&self.book, self.side, self.price);
        }
    }

    /// Trades its orders until `placed` has the wanted quantity or no room for more trades.
    fn trade(&mut self, wanted: u32, placed: &mut Placed) {
        for order in Order::by_time(self.number).take(MAX_TRADES - placed.trades.len()) {
            let quantity = order.quantity.min(wanted - placed.traded);
            placed.trades.push(Trade { order: order.id, price: order.price, quantity });
            placed.traded += quantity;
            self.take(order, quantity);
            if placed.traded == wanted {
                break;
            }
        }
        self.save_or_delete();
    }
}

/// Puts an order into the book, and returns its id.
fn rest(PlaceRequest { book, side, price, .. }: PlaceRequest, quantity: u32) -> u64 {
    let mut level = Level::get_or_default(&book, side, price);
    if level.orders == 0 {
        level.number = maroon::id();
    }
    level.orders += 1;
    level.quantity += u64::from(quantity);
    level.save();
    let (id, time_us) = (maroon::id(), maroon::now().unix_micros() as u64);
    Order { id, book, side, price, quantity, time_us, level: level.number, ..Default::default() }
        .insert()
        .id
}

impl Orderbook for App {
    fn place(request: PlaceRequest) -> Result<Placed> {
        let other_side = match request.side {
            Side::Buy => Side::Sell,
            Side::Sell => Side::Buy,
            _ => return Err(Status::invalid_argument("side is SIDE_BUY or SIDE_SELL")),
        };
        if request.book.is_empty() || request.price == 0 || request.quantity == 0 {
            return Err(Status::invalid_argument("an order has a book, a price and a quantity"));
        }
        let mut placed = Placed::default();
        let mut may_rest = !request.immediate;
        for mut level in levels(&request.book, other_side).take_while(|l| request.accepts(l.price))
        {
            level.trade(request.quantity, &mut placed);
            if placed.traded == request.quantity {
                return Ok(placed);
            }
            if level.orders > 0 {
                // The limit on trades is reached. A resting order would cross this level.
                may_rest = false;
                break;
            }
        }
        let remainder = request.quantity - placed.traded;
        if may_rest {
            placed.id = rest(request, remainder);
            placed.waiting = remainder;
        } else {
            placed.refused = remainder;
        }
        Ok(placed)
    }

    fn cancel(key: OrderKey) -> Result<Order> {
        let order = Order::get(key.id)
            .ok_or_else(|| Status::not_found("no such order waits: it was traded or cancelled"))?;
        let mut level = Level::get_or_default(&order.book, order.side, order.price);
        level.take(order.clone(), order.quantity);
        level.save_or_delete();
        Ok(order)
    }

    fn best(BookKey { book }: BookKey) -> Result<BestPrices> {
        Ok(BestPrices {
            bid: levels(&book, Side::Buy).next(),
            ask: levels(&book, Side::Sell).next(),
        })
    }

    fn depth(BookKey { book }: BookKey) -> Result<Prices> {
        Ok(Prices {
            bids: levels(&book, Side::Buy).take(MAX_DEPTH).collect(),
            asks: levels(&book, Side::Sell).take(MAX_DEPTH).collect(),
        })
    }
}
