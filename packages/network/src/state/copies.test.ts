import { appendFileSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { StateEntry, StateUpdate } from '@quorate/core/networks/network-state';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished } from 'vitest';
import { openStateCopies } from './copies';
import { createStateCopy, type StateCopy } from './copy';
import {
  createSnapshot,
  EMPTY_SNAPSHOT,
  listChanges,
  listEntries,
  type Snapshot,
  sendPages,
  sendSnapshot,
  toPages,
} from './snapshot';

const toSnapshot = (...names: string[]): Snapshot =>
  createSnapshot(
    names.map((vm): StateEntry => ({ type: 'member', vm, mac: '52:54:00:00:00:01', address: null, selectors: [] })),
  );
const listNames = (length: number) => Array.from({ length }, (_, index) => `vm-${index}`);
const readNames = ({ entries }: Pick<StateCopy, 'entries'>) =>
  [...entries.keys()].map((key) => key.split('/')[1]).sort();

/** Returns a function that sends a replica's states in order, each as the difference from the previous one. */
const createReplica = (sender: string, receive: (update: StateUpdate) => boolean) => {
  let sent: Snapshot | null = null;
  return async (revision: number, snapshot: Snapshot, generation = 1): Promise<boolean> => {
    const version = { clusterId: 'c', generation, revision: `${revision}`, digest: snapshot.digest, nodeIndex: 1 };
    const pages = toPages(listChanges(sent ?? EMPTY_SNAPSHOT, snapshot));
    const transfer = { network: 'default', sender, base: sent?.digest ?? null, version, pages };
    sent = snapshot;
    return (await sendPages(transfer, async (update) => ({ isBaseKnown: receive(update) }))).isBaseKnown;
  };
};

it('follows the latest state although replicas send different batches of the changes', async () => {
  const copy = createStateCopy();
  const first = createReplica('first', copy.receive);
  const second = createReplica('second', copy.receive);
  await first(1, toSnapshot('a', 'b'));
  await second(1, toSnapshot('a', 'b'));
  await first(3, toSnapshot('a', 'temporary'));
  await second(2, toSnapshot('a', 'b', 'outdated'));
  expect(readNames(copy)).toEqual(['a', 'temporary']);
  const takeChanges = copy.track();
  expect(await second(4, toSnapshot('a', 'b', 'c'))).toBe(true);
  expect(readNames(copy)).toEqual(['a', 'b', 'c']);
  expect(takeChanges().size).toBe(3);
  await first(4, toSnapshot('a', 'b', 'c'));
  expect(takeChanges().size).toBe(0);
  await first(1, toSnapshot('restored'), 2);
  expect(readNames(copy)).toEqual(['restored']);
});

it('receives a large state in small pages, and changes only with the last one', async () => {
  const copy = createStateCopy();
  const sizes: number[] = [];
  const send = createReplica('first', (update) => {
    expect(JSON.stringify(update).length).toBeLessThan(200_000);
    sizes.push(copy.entries.size);
    return copy.receive(update);
  });
  await send(1, toSnapshot(...listNames(5_000)));
  expect([sizes.length > 2, new Set(sizes), copy.entries.size]).toEqual([true, new Set([0]), 5_000]);
});

it('rejects a difference whose base it does not have', async () => {
  let copy = createStateCopy();
  const send = createReplica('first', (update) => copy.receive(update));
  await send(1, toSnapshot('a'));
  copy = createStateCopy();
  expect(await send(2, toSnapshot('a', 'b'))).toBe(false);
  expect(copy.getVersion()).toBeNull();
});

it('sends only the differing buckets to a copy with an unknown state', async () => {
  const copy = createStateCopy();
  const other = createReplica('other', copy.receive);
  const names = listNames(5_000);
  await other(1, toSnapshot('deleted', ...names.slice(2)));
  const to = toSnapshot(...names);
  const version = { clusterId: 'c', generation: 1, revision: '3', digest: to.digest, nodeIndex: 1 };
  let sentEntries = 0;
  await sendSnapshot({ network: 'default', sender: 'restarted', version }, { from: to, to }, async (update) => {
    sentEntries += update.put.length;
    if (update.buckets === undefined) return { isBaseKnown: copy.receive(update) };
    const missingBuckets = copy.keepBuckets(update);
    // Another replica changes buckets that have just been found equal.
    await other(2, toSnapshot('temporary', ...names.slice(3)));
    return { isBaseKnown: true, missingBuckets };
  });
  expect(copy.entries).toEqual(new Map(listEntries(to)));
  expect(copy.getVersion()).toEqual(version);
  expect(sentEntries).toBeLessThanOrEqual(50);
});

it('appends changes to the stored state, and survives an interrupted write and a corrupt neighbor', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-copies-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const file = join(dir, 'default.jsonl');
  const copy = (await openStateCopies(dir, silentLogger)).open('default');
  const send = createReplica('first', copy.receive);
  await send(1, toSnapshot('a', 'b')).then(copy.save);
  const { ino } = statSync(file);
  await send(2, toSnapshot('b', 'c')).then(copy.save);
  expect(statSync(file).ino).toBe(ino);
  appendFileSync(file, '{"v":1,');
  writeFileSync(join(dir, 'other.jsonl'), 'corrupt\n');
  const reopened = await openStateCopies(dir, silentLogger);
  expect([...reopened.all.keys()]).toEqual(['default']);
  expect(readNames(reopened.open('default'))).toEqual(['b', 'c']);
  await send(3, toSnapshot()).then(copy.save);
  expect(statSync(file, { throwIfNoEntry: false })).toBeUndefined();
});

it('stores a new generation although no entry has changed', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-copies-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const copy = (await openStateCopies(dir, silentLogger)).open('default');
  const send = createReplica('first', copy.receive);
  for (const generation of [1, 2]) {
    await send(1, toSnapshot('a'), generation);
    await copy.save();
  }
  const reopened = (await openStateCopies(dir, silentLogger)).open('default');
  expect([reopened.getVersion()?.generation, readNames(reopened)]).toEqual([2, ['a']]);
});
