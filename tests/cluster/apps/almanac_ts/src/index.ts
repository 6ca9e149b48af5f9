// Implements ../../almanac/almanac.proto. Here a sleep's timer is pending while the call waits for its note to be written again.
import {type Note, notes, sleep as pause, sleepUntil, type Span} from "../gen";

export function put({id}: Span): Note {
    const note = notes.getOrDefault(id);
    return notes.save({...note, writes : note.writes + 1});
}

export function get({id}: Span): Note { return notes.getOrDefault(id); }

export async function sleep(span: Span): Promise<Note> {
    const timer = span.untilDate ? sleepUntil(Date.now() + span.seconds * 1000) : pause(span.seconds * 1000);
    await notes.until(span.id, ({writes}) => writes > 1);
    await timer;
    return put(span);
}

export async function wait(span: Span): Promise<Note> { return sleep(span); }

export function daily(): Note { return put({id : 0, seconds : 0, untilDate : false}); }
