import { isStoredKind, kindOf, kindsThat } from '@quorate/core/browse/kinds';
import { describe, expect, it } from 'vitest';
import { keys, keysIn } from './keys';
import { pathOf } from './walk-records';

const JOB = 'abc12340v5000000001aaaabbbb';

describe('keys', () => {
  /** Each of them, made of anything. */
  const keysOf = (of: object): readonly string[] =>
    Object.entries(of).flatMap(([name, made]: [string, unknown]) => {
      if (typeof made === 'string') return [made];
      if (typeof made === 'object' && made !== null) return keysOf(made);
      return typeof made === 'function' && name !== 'idOfLive' ? [String(made(JOB, JOB, JOB))] : [];
    });
  const all = keysOf(keys);

  it('all lie below one root, so that a snapshot can be read by kind', () => {
    for (const key of all) expect(key.startsWith(keys.root)).toBe(true);
  });

  it('belong to kinds that stand in the table of what is stored', () => {
    const kinds = all.map((key) => kindOf(pathOf(key)));
    // "access/" is where several kinds lie, and so is "jobs/claim".
    const isFamily = (kind: string) =>
      kind === '' ||
      ((kind.endsWith('/') || kind === 'jobs/claim') && kindsThat(() => true).some((one) => one.startsWith(kind)));
    expect(kinds.filter((kind) => !isFamily(kind) && !isStoredKind(kind))).toEqual([]);
  });

  it('of a kind are listed by a prefix that no other kind has', () => {
    const prefixes = kindsThat(() => true).map((kind) => keysIn(kind).prefix);
    for (const kind of kindsThat(() => true))
      expect(prefixes.filter((prefix) => keysIn(kind).keyOf('x').startsWith(prefix))).toEqual([keysIn(kind).prefix]);
  });

  it('of a job tell its id', () => {
    expect(keys.jobs.idOfLive(keys.jobs.live(JOB))).toBe(JOB);
    expect(keys.jobs.live(JOB).startsWith(keys.jobs.shardQueue('0v', 'abc1234'))).toBe(true);
  });
});
