/**
 * Checks a history of concurrent key-value operations for linearizability. Each key is checked on its own, with the
 * just-in-time search of Lowe, "Testing for linearizability" (2017): when an operation returns, the search keeps every
 * state that some order of the overlapping operations can produce.
 */
import type { KvOperation } from '../traffic/kv-operations';

/** `version` is null after a put with an unknown outcome, until it is observed. `highest` is the key's highest one. */
type State = { readonly value: string | null; readonly version: number | null; readonly highest: number };
/** A possible state, with the operations that have taken effect but have not returned, in ascending order. */
type Candidate = { readonly state: State; readonly applied: readonly number[] };
type Event = { readonly id: number; readonly operation: KvOperation; readonly isStart: boolean; readonly atMs: number };

/**
 * Returns a description of each violation, or an empty list. All keys must be missing at the start. Versions must also
 * increase across keys. The time grows exponentially with the number of unknown outcomes per key.
 */
export const findViolations = (history: readonly KvOperation[]): readonly string[] => {
  const events = history
    .flatMap((operation, id): Event[] => {
      const start = { id, operation, isStart: true, atMs: operation.startMs };
      return operation.result.kind === 'unknown'
        ? [start]
        : [start, { ...start, isStart: false, atMs: operation.endMs }];
    })
    .sort((a, b) => a.atMs - b.atMs || Number(b.isStart) - Number(a.isStart));
  const keys = [...new Set(history.map(({ key }) => key))];
  return [
    ...keys.flatMap((key) => checkKey(events.filter(({ operation }) => operation.key === key))),
    ...checkVersions(events),
  ];
};

const checkKey = (events: readonly Event[]): readonly string[] => {
  const open = new Map<number, KvOperation>();
  let candidates: readonly Candidate[] = [{ state: { value: null, version: 0, highest: 0 }, applied: [] }];
  for (const { id, operation, isStart } of events) {
    if (isStart) {
      open.set(id, operation);
      continue;
    }
    const next = advance(candidates, open, id);
    if (next.length === 0) {
      const context = { states: candidates.slice(0, 5).map(({ state }) => state), open: [...open.values()] };
      return [`no order of the operations explains ${JSON.stringify(operation)}: ${JSON.stringify(context)}`];
    }
    candidates = next;
    open.delete(id);
  }
  return [];
};

/** Returns all candidates in which the operation `id` has taken effect, possibly after other open operations. */
const advance = (candidates: readonly Candidate[], open: ReadonlyMap<number, KvOperation>, id: number) => {
  const seen = new Set<string>();
  const found: Candidate[] = [];
  const stack = [...candidates];
  for (let candidate = stack.pop(); candidate !== undefined; candidate = stack.pop()) {
    const { state, applied } = candidate;
    const name = JSON.stringify([state.value, state.version, state.highest, applied]);
    if (seen.has(name)) continue;
    seen.add(name);
    if (applied.includes(id)) {
      found.push({ state, applied: applied.filter((other) => other !== id) });
      continue;
    }
    for (const [other, operation] of open) {
      const next = applied.includes(other) ? null : step(state, operation);
      if (next !== null) stack.push({ state: next, applied: [...applied, other].sort((a, b) => a - b) });
    }
  }
  return found;
};

/** The sequential model. Returns the state after the operation, or null if its result is impossible in this state. */
const step = (state: State, { request, result }: KvOperation): State | null => {
  if (result.kind === 'read') return state.value === result.value ? observe(state, result.version) : null;
  if (request.kind === 'get') return null;
  const { ifVersion } = request;
  if (result.kind === 'rejected') {
    const isMissing = request.kind === 'delete' && result.version === 0;
    const isStale = ifVersion !== undefined && ifVersion !== result.version;
    return isMissing || isStale ? observe(state, result.version) : null;
  }
  const matched = ifVersion === undefined ? state : observe(state, ifVersion);
  if (matched === null) return null;
  if (request.kind === 'delete') return matched.value === null ? null : { ...matched, value: null, version: 0 };
  const written = { ...matched, value: request.value, version: null };
  return result.kind === 'written' ? observe(written, result.version) : written;
};

/** Returns the state in which the key is known to have this version, or null if it cannot have it. */
const observe = (state: State, version: number): State | null => {
  if (state.version !== null) return state.version === version ? state : null;
  return version > state.highest ? { ...state, version, highest: version } : null;
};

/** A version must be unique, and higher than that of every put that returned before its put started. */
const checkVersions = (events: readonly Event[]): readonly string[] => {
  const violations: string[] = [];
  const used = new Set<number>();
  let highest = 0;
  for (const { operation, isStart } of events) {
    if (operation.result.kind !== 'written') continue;
    const { version } = operation.result;
    if (isStart && (version <= highest || used.has(version)))
      violations.push(`the version of ${JSON.stringify(operation)} is reused or not above ${highest}`);
    if (!isStart) highest = Math.max(highest, version);
    used.add(version);
  }
  return violations;
};
