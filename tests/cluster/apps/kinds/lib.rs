//! The application of every_type.py, whose schema is in lib/every_type/schema.py. kinds.c and index.ts do the same.
mod generated;

use generated::maroon::{self, App, Result, Status, Task};
use generated::*;

/// Added to the id of the rows that Remember writes.
const COPY_ID: u32 = 1000;

macro_rules! with_key {
    ($function:path, $row:expr) => {
        $function(
            $row.one_int32,
            $row.one_int64,
            $row.one_sint32,
            $row.one_sint64,
            $row.one_sfixed32,
            $row.one_sfixed64,
            $row.one_uint32,
            $row.one_uint64,
            $row.one_fixed32,
            $row.one_fixed64,
            $row.one_bool,
            &$row.one_string,
            &$row.one_bytes,
            $row.one_color,
        )
    };
}

macro_rules! from_response {
    ($($field:ident),*) => {
        [$(Part::$field.copy_of(Job::FIELD_EVERY.then(Every::FIELD_PART).then(Part::$field))),*]
    };
}

fn pass_gate(task: &mut Task, id: u32) {
    if Gate::get(id).is_none() {
        Gate::get_or_default(id).changed(task, maroon::FOREVER);
    }
}

fn shown(from: Config) -> Shown {
    Shown { /* each field of Config */ }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |text, byte| text + &format!("{byte:02x}"))
}

impl Kinds for App {
    fn put(rows: Rows) -> Result<Gate> {
        let keyed = rows.keyed.unwrap();
        Single::delete(rows.id);
        Plural::delete(rows.id);
        with_key!(Keyed::delete, keyed);
        rows.single.unwrap().insert();
        rows.plural.unwrap().insert();
        keyed.insert();
        Ok(Gate::default())
    }

    fn get(request: Rows) -> Result<Rows> {
        let key = request.keyed.unwrap_or_default();
        Ok(Rows {
            id: 0,
            single: Single::get(request.id),
            plural: Plural::get(request.id),
            keyed: with_key!(Keyed::get, key),
        })
    }

    /// Changes only the time at which the rows expire.
    fn touch(request: Rows) -> Result<Gate> {
        let until = request.single.unwrap().until;
        Single { until, ..Single::get(request.id).unwrap() }.save();
        Plural { until, ..Plural::get(request.id).unwrap() }.save();
        Ok(Gate::default())
    }

    /// Lists the ids in each index from the request's value on, followed by 0.
    fn order(request: Rows) -> Result<Report> {
        let (keyed, single) = (request.keyed.unwrap(), request.single.unwrap());
        let mut ids = Vec::new();
        macro_rules! list {
            ($($scan:expr),*) => { $(ids.extend($scan.map(|row| row.id).chain([0]));)* };
        }
        let member = match single.choice {
            Some(SingleChoice::PickSfixed32(value)) => Some(value),
            _ => None,
        };
        list!(
            Keyed::by_one_int32_from(keyed.one_int32),
            Keyed::by_one_int64_from(keyed.one_int64),
            Keyed::by_one_sint32_from(keyed.one_sint32),
            Keyed::by_one_sint64_from(keyed.one_sint64),
            Keyed::by_one_sfixed32_from(keyed.one_sfixed32),
            Keyed::by_one_sfixed64_from(keyed.one_sfixed64),
            Keyed::by_one_uint32_from(keyed.one_uint32),
            Keyed::by_one_uint64_from(keyed.one_uint64),
            Keyed::by_one_fixed32_from(keyed.one_fixed32),
            Keyed::by_one_fixed64_from(keyed.one_fixed64),
            Keyed::by_one_bool_from(keyed.one_bool),
            Keyed::by_one_string_from(&keyed.one_string),
            Keyed::by_one_bytes_from(&keyed.one_bytes),
            Keyed::by_one_color_from(keyed.one_color),
            Single::by_one_float_from(single.one_float),
            Single::by_one_double_from(single.one_double),
            Single::by_one_timestamp_from(single.one_timestamp),
            Single::by_one_duration_from(single.one_duration),
            Single::by_maybe_sint64_from(single.maybe_sint64),
            Single::by_maybe_double_from(single.maybe_double),
            Single::by_pick_sfixed32_from(member)
        );
        Ok(Report { ids, ..Default::default() })
    }

    /// Shows the values as the language sees them. An echo would hide an error that the encoder reverses.
    fn describe(part: Part) -> Result<Report> {
        let texts = vec![
            part.one_int32.to_string(),
            part.one_int64.to_string(),
            part.one_sint32.to_string(),
            part.one_sint64.to_string(),
            part.one_sfixed32.to_string(),
            part.one_sfixed64.to_string(),
            part.one_uint32.to_string(),
            part.one_fixed32.to_string(),
            u8::from(part.one_bool).to_string(),
            i32::from(part.one_color).to_string(),
            part.one_uint64.to_string(),
            part.one_fixed64.to_string(),
            part.one_timestamp.map_or(0, |time| time.unix_seconds()).to_string(),
            hex(&part.one_float.to_le_bytes()),
            hex(&part.one_double.to_le_bytes()),
            hex(part.one_string.as_bytes()),
            hex(&part.one_bytes),
        ];
        Ok(Report { texts, ..Default::default() })
    }

    fn settings(_: Gate) -> Result<Report> {
        Ok(Report { config: Some(shown(config())), ..Default::default() })
    }

    fn echo(job: Job) -> Result<Job> {
        Ok(job)
    }

    fn record(job: Job) -> Result<Gate> {
        let mut note = Note::get_or_default(job.id);
        note.parts.push(job.every.unwrap());
        note.save();
        Ok(Gate::default())
    }

    fn recorded(request: Gate) -> Result<Note> {
        Ok(Note::get_or_default(request.id))
    }

    fn open(gate: Gate) -> Result<Gate> {
        Ok(gate.insert())
    }

    /// Reads from every source and writes copies, waits, and then reports what it has read.
    fn remember(task: &mut Task, job: Job) -> Result<Report> {
        let keyed = Keyed::by_id_from(job.id).next().unwrap();
        let rows =
            Self::get(Rows { id: job.id, keyed: Some(keyed.clone()), ..Default::default() })?;
        let config = Some(shown(config()));

        Single { id: job.id + COPY_ID, ..rows.single.clone().unwrap() }.insert();
        Plural { id: job.id + COPY_ID, ..rows.plural.clone().unwrap() }.insert();
        with_key!(Keyed::delete, keyed);

        let external = mirror::reflect(task, &job)?;
        let child = kinds::echo(task, &external)?;
        pass_gate(task, job.id);
        let (request, external, child) = (job.every, external.every, child.every);
        Ok(Report {
            request,
            rows: Some(rows),
            scanned: vec![keyed],
            config,
            external,
            child,
            ..Default::default()
        })
    }

    /// Leaves two responses for Finish to inherit.
    fn relay(task: &mut Task, job: Job) -> Result<Report> {
        let _external = mirror::reflect::ask(task, &job);
        let _child = kinds::echo::ask(task, &job);
        pass_gate(task, job.id);
        kinds::finish::continue_with(task, &job)
    }

    fn finish(task: &mut Task, job: Job) -> Result<Report> {
        pass_gate(task, job.id);
        let mut report = Report { request: job.every, ..Default::default() };
        for call in mirror::reflect::inherited(task) {
            report.external = call.answer(task)?.every;
        }
        for call in kinds::echo::inherited(task) {
            report.child = call.answer(task)?.every;
        }
        Ok(report)
    }

    /// Registers each kind of compensation and cleanup, waits, and fails.
    fn fail(task: &mut Task, job: Job) -> Result<Report> {
        kinds::record::begin(&job);
        kinds::record::on_failure(task, &job);
        kinds::record::on_end(task, &job);
        mirror::undo::on_failure(task, &job);
        mirror::close::on_end(task, &job);

        let call = mirror::reflect::ask(task, &job);
        let part = job.every.and_then(|every| every.part).unwrap_or_default();
        for fields in [
            from_response!(
                FIELD_ONE_INT32,
                FIELD_ONE_INT64,
                FIELD_ONE_SINT32,
                FIELD_ONE_SINT64,
                FIELD_ONE_SFIXED32,
                FIELD_ONE_SFIXED64
            ),
            from_response!(
                FIELD_ONE_UINT32,
                FIELD_ONE_UINT64,
                FIELD_ONE_FIXED32,
                FIELD_ONE_FIXED64,
                FIELD_ONE_BOOL,
                FIELD_ONE_FLOAT
            ),
            from_response!(
                FIELD_ONE_DOUBLE,
                FIELD_ONE_STRING,
                FIELD_ONE_BYTES,
                FIELD_ONE_COLOR,
                FIELD_ONE_TIMESTAMP,
                FIELD_ONE_DURATION
            ),
        ] {
            mirror::refund::on_failure_of(task, &call, &part, &fields);
        }
        call.answer(task)?;
        pass_gate(task, job.id);
        Err(Status::aborted("as planned"))
    }

    fn store(mut parcel: Parcel) -> Result<Gate> {
        parcel.overwrite();
        Ok(Gate::default())
    }

    fn hold(task: &mut Task, parcel: Parcel) -> Result<Parcel> {
        pass_gate(task, 0);
        Self::store(parcel.clone())?;
        Ok(parcel)
    }

    /// Takes the parcel past a checkpoint: as its request, in a compensation, or as a response.
    fn carry(task: &mut Task, parcel: Parcel) -> Result<Gate> {
        let id = parcel.id;
        if id % 3 == 1 {
            kinds::store::on_failure(task, &parcel);
        }
        let _response =
            (id % 3 == 2).then(|| mirror::weigh::ask(task, &Gate { id, ..Default::default() }));
        pass_gate(task, id);
        kinds::deliver::continue_with(
            task,
            &if id % 3 == 0 { parcel } else { Parcel { id, ..Default::default() } },
        )
    }

    fn deliver(task: &mut Task, mut parcel: Parcel) -> Result<Gate> {
        for call in mirror::weigh::inherited(task) {
            parcel = call.answer(task)?;
        }
        if parcel.id % 3 == 1 {
            pass_gate(task, 0);
        }
        Self::store(parcel)
    }

    fn version1(gate: Gate) -> Result<Gate> {
        Ok(gate)
    }
}
