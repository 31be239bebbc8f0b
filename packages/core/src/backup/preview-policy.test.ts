import { describe, expect, it } from 'vitest';
import { type BackupRules, BackupRulesSchema } from '../config/backup-schema';
import type { BackupState, CatalogueRecord } from './catalogue';
import type { CatalogueEntry } from './merge-copies';
import { planningPolicyOf } from './planning-policy';
import { previewPolicy } from './preview-policy';
import { snapshotNameAt } from './snapshot-name';

const HOUR = 3_600_000;
const NOW = Date.UTC(2026, 5, 10, 12);
const at = (hoursAgo: number): string => snapshotNameAt(NOW - hoursAgo * HOUR);
const rules = (part: Partial<BackupRules>): BackupRules => ({
  ...BackupRulesSchema.parse({ enabled: true, retention: 2 }),
  ...part,
});
const stateOf = (
  replica: string,
  set: BackupRules,
  part: Partial<BackupState> & { readonly dir?: string } = {},
): BackupState => {
  const { dir = '/b', ...state } = part;
  return {
    v: 1,
    replica,
    policy: planningPolicyOf(set, dir),
    freeBytes: 1,
    lastSuccessAtMs: null,
    lastFailure: null,
    failuresInRow: 0,
    nextAtMs: null,
    ...state,
  };
};
const entry = (replica: string, hoursAgo: number, part: Partial<CatalogueRecord> = {}): CatalogueEntry => ({
  replica,
  record: {
    v: 1,
    manifest: {
      v: 1,
      name: at(hoursAgo),
      takenAtMs: NOW - hoursAgo * HOUR,
      origin: 'scheduled',
      sizeBytes: 1,
      sha256: 'a'.repeat(64),
      revision: '1',
      keys: null,
      cluster: { clusterId: 'c1', generation: 1, caFingerprint: 'ff', replica: 'n1', memberId: 'a' },
      versions: { quorate: '0', etcd: '3' },
      durationMs: 1,
      signature: null,
    },
    verification: null,
    copiedFrom: null,
    currentAtMs: NOW - hoursAgo * HOUR,
    ...part,
  },
});
const verified: Partial<CatalogueRecord> = {
  verification: {
    v: 1,
    atMs: 0,
    by: 'n1',
    checks: [],
    found: { revision: '1', keys: {}, caFingerprint: null, dbSizeBytes: 1 },
    restoreMs: 1,
  },
};
const look = (states: readonly BackupState[], entries: readonly CatalogueEntry[]) =>
  previewPolicy({
    nowMs: NOW,
    states,
    entries,
    replicas: ['n1', 'n2', 'n3'].map((name) => ({ name, isReachable: name !== 'n3', isLeader: name === 'n1' })),
    view: { clusterId: 'c1', generation: 1, isReachable: (replica) => replica !== 'n3' },
  });

describe('what other rules would delete', () => {
  it('is named with the places it goes from, and whether a copy is left', () => {
    const entries = [...[4, 3, 2, 1].map((hours) => entry('n1', hours)), ...[3, 1].map((hours) => entry('n2', hours))];
    expect(look([stateOf('n1', rules({})), stateOf('n2', rules({ retention: 1 }))], entries).removed).toEqual([
      { name: at(4), from: ['n1'], isLast: true },
      { name: at(3), from: ['n1', 'n2'], isLast: true },
    ]);
    expect(look([stateOf('n1', rules({}))], entries).removed[1]).toEqual({ name: at(3), from: ['n1'], isLast: false });
  });

  it('is never the newest verified one, nor what was fetched for somebody, nor of a replica without a directory', () => {
    const entries = [
      entry('n1', 9, verified),
      entry('n1', 8, verified),
      entry('n1', 7, { keptUntilMs: NOW + 1 }),
      entry('n1', 2),
      entry('n1', 1),
    ];
    expect(look([stateOf('n1', rules({}))], entries).removed.map(({ name }) => name)).toEqual([at(9)]);
    expect(look([stateOf('n1', rules({}), { dir: '' })], entries).removed).toEqual([]);
  });

  it('counts an object store as one place, by the rules of all that know it', () => {
    const offSite = { place: 's3:b', lastSuccessAtMs: null, lastFailure: null, failuresInRow: 0 };
    const entries = [3, 2, 1].map((hours) => entry('s3:b', hours));
    const states = [stateOf('n1', rules({}), { offSite }), stateOf('n2', rules({ retention: 3 }), { offSite })];
    expect(look(states, entries).removed).toEqual([]);
    expect(look(states.slice(0, 1), entries).removed).toEqual([{ name: at(3), from: ['s3:b'], isLast: true }]);
  });
});

describe('when the next one would be taken', () => {
  it('is after the interval, by one replica for the cluster or by each that is there', () => {
    const under = (part: Partial<BackupRules>) =>
      look(
        ['n1', 'n2', 'n3'].map((name) => stateOf(name, rules({ interval: 6 * HOUR, ...part }))),
        [entry('n1', 1)],
      ).next;
    expect(under({})).toEqual([{ replica: 'n2', atMs: NOW + 5 * HOUR }]);
    expect(under({ interval: HOUR / 2 })).toEqual([{ replica: 'n2', atMs: NOW }]);
    expect(under({ per_replica: true })).toEqual([
      { replica: 'n2', atMs: NOW },
      { replica: 'n1', atMs: NOW + 5 * HOUR },
    ]);
  });

  it('is never while backups are off, or no replica has a directory', () => {
    expect(look([stateOf('n1', rules({ enabled: false }))], []).next).toEqual([]);
    expect(look([stateOf('n1', rules({}), { dir: '' })], []).next).toEqual([]);
  });
});
