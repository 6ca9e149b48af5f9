//! accounts.v1.Accounts: ../accounts/accounts.c in Rust, for the instruction budget.

mod generated;

use generated::maroon::{App, Result, Status, Task};
use generated::*;

const OPENING_BALANCE: u64 = 1_000_000_000;

fn names(range: Range) -> impl Iterator<Item = String> {
    (range.first..range.first + range.count).map(|number| format!("user-{number:07}@example.com"))
}

fn account(name: &str) -> Result<Account> {
    Account::get(name).ok_or_else(|| Status::not_found("no such account"))
}

impl Account {
    fn withdraw(&mut self, amount: u64) -> Result<()> {
        let overdraft = || Status::failed_precondition("the balance does not cover the amount");
        self.balance = self.balance.checked_sub(amount).ok_or_else(overdraft)?;
        Ok(())
    }
}

impl Totals {
    fn include(&mut self, account: Account) {
        self.accounts += 1;
        self.balance += account.balance;
        self.transfers += account.transfers;
        self.payments += account.payments;
    }
}

impl Accounts for App {
    fn create(range: Range) -> Result<Totals> {
        let mut totals = Totals::default();
        for name in names(range) {
            totals
                .include(Account { name, balance: OPENING_BALANCE, ..Default::default() }.insert());
        }
        Ok(totals)
    }

    fn audit(range: Range) -> Result<Totals> {
        let mut totals = Totals::default();
        for name in names(range) {
            totals.include(account(&name)?);
        }
        Ok(totals)
    }

    fn transfer(request: TransferRequest) -> Result<TransferResponse> {
        let mut from = account(&request.from)?;
        from.withdraw(request.amount)?;
        from.transfers += 1;
        from.save();
        let mut to = account(&request.to)?;
        to.balance += request.amount;
        to.save();
        Ok(TransferResponse { from: from.name, from_balance: from.balance, to_balance: to.balance })
    }

    fn balance(request: BalanceRequest) -> Result<Account> {
        account(&request.name)
    }

    fn pay(task: &mut Task, payment: Payment) -> Result<Account> {
        let mut payer = account(&payment.account)?;
        payer.withdraw(payment.amount)?;
        payer.save();
        accounts::refund::on_failure(task, &payment);
        provider::charge(task, &payment)?;
        payer = account(&payment.account)?; // other calls ran during the wait
        payer.payments += 1;
        payer.save();
        Ok(payer)
    }

    fn refund(payment: Payment) -> Result<Account> {
        let mut payer = account(&payment.account)?;
        payer.balance += payment.amount;
        payer.save();
        Ok(payer)
    }
}
