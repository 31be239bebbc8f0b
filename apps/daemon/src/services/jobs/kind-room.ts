/** How many jobs of a kind one worker runs at once: kinds that have no room are looked past, they hold up no other. */
import type { AnyJobKind } from '../../kit/job-kind';
import type { ReadyJob } from './ready-window';

export type KindRoom = (running: (kind: string) => number, underWay: Iterable<string>) => ((job: ReadyJob) => boolean) | null;

/**
 * For one look at the windows: says whether a job may run beside those that run and those that are about to, and counts it. Null while no kind is
 * limited.
 */
export const createKindRoom = (kinds: ReadonlyMap<string, AnyJobKind>): KindRoom => {
  const limits = new Map([...kinds.values()].flatMap(({ kind, concurrency }) => (concurrency === null ? [] : [[kind, concurrency]])));
  return (running, underWay) => {
    if (limits.size === 0) return null;
    const left = new Map([...limits].map(([kind, concurrency]) => [kind, concurrency - running(kind)]));
    for (const kind of underWay) if (limits.has(kind)) left.set(kind, (left.get(kind) ?? 0) - 1);
    return fitsWithin(left);
  };
};

/** Says of each job whether its kind has room, and counts it; kinds that are not named always have. */
export const fitsWithin = (room: Iterable<readonly [string, number]>): ((job: ReadyJob) => boolean) => {
  const left = new Map(room);
  return ({ value }) => {
    const kind = peekKind(value);
    const places = kind === null ? undefined : left.get(kind);
    if (kind === null || places === undefined) return true;
    if (places > 0) left.set(kind, places - 1);
    return places > 0;
  };
};

/** How many more of each limited kind may run here; undefined while no kind is limited. */
export const roomOfKinds = (kinds: ReadonlyMap<string, AnyJobKind>, running: (kind: string) => number): Readonly<Record<string, number>> | undefined => {
  const limited = [...kinds.values()].flatMap(({ kind, concurrency }) => (concurrency === null ? [] : [[kind, Math.max(0, concurrency - running(kind))]]));
  return limited.length === 0 ? undefined : Object.fromEntries(limited);
};

/** Records begin with their version and kind: so a look costs no parse of the whole. */
const BEGINNING = /^\{"v":1,"kind":"([a-z0-9.-]{1,63})"/;
const BEGINNING_BYTES = 96;

/** The kind of a stored job; null for a record that begins otherwise: it cannot be read, or was written by another version. */
export const peekKind = (value: Uint8Array): string | null =>
  BEGINNING.exec(Buffer.from(value.buffer, value.byteOffset, Math.min(value.byteLength, BEGINNING_BYTES)).toString('latin1'))?.[1] ?? null;
