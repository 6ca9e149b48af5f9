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
}
