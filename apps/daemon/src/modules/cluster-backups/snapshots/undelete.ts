/** Implements the API operations on deleted cluster backups. Each location executes an undelete request for its copy. */

import type { DeletedSnapshot } from '@quorate/core/api/backups';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { MutationContext } from '../../../platform/store/txn';
import { purgeBucketCopy } from './bucket-deletions';
import type { SnapshotContext } from './context';
import { type DeletedFiles, removeDeletedFile } from './deleted-files';
import { connectToBucket, getBucketLocations } from './follow-ups';
import type { BackupsStore } from './store';

type UndeleteContext = Pick<SnapshotContext, 'clock' | 'events'> & { readonly store: BackupsStore };

/** How long a request waits for the locations, which normally restore their copy immediately. */
const TIMEOUT_MS = 5_000;
const POLL_INTERVAL_MS = 100;

const list = async (store: BackupsStore, signal: AbortSignal): Promise<DeletedSnapshot[]> => {
  const byName = new Map<string, DeletedSnapshot>();
  const copies = (await store.listDeleted(signal)).flatMap(({ replica, record }) =>
    record === null ? [] : [{ replica, ...record }],
  );
  for (const { replica, name, sizeBytes, reason, untilMs } of copies.toSorted((a, b) => a.untilMs - b.untilMs)) {
    const locations = [...new Set([...(byName.get(name)?.locations ?? []), replica])].sort();
    byName.set(name, { name, sizeBytes, reason, recoverableUntil: new Date(untilMs).toISOString(), locations });
  }
  return [...byName.values()].sort((a, b) => (a.name < b.name ? 1 : -1));
};

const undelete = async (context: UndeleteContext, name: string, { actor, idempotency, signal }: MutationContext) => {
  const { store, clock, events } = context;
  const listCopies = async () => (await store.listDeleted(signal)).filter(({ record }) => record?.name === name);
  const pending = (await store.deletions(signal)).filter((request) => request.name === name);
  for (const request of pending) await store.cancelDeletion(request, signal);
  const locations = [...new Set([...pending, ...(await listCopies())].map(({ replica }) => replica))];
  if (locations.length === 0 && !idempotency.isRetry)
    throw new AppError('NOT_FOUND', {
      message: `there is no deleted cluster backup named ${name}`,
      hint: advice`Run ${step('list-cluster-backups', null, '--deleted')} to list the backups that can be undeleted.`,
      data: { name },
    });
  for (let isStored = false; !isStored;) {
    const writes = (await listCopies()).map(({ record, ...found }) =>
      store.writeDeleted({ ...found, record: record && { ...record, isUndeleteRequested: true } }, signal),
    );
    isStored = (await Promise.all(writes)).every(Boolean);
  }
  events.record({ type: 'backup.undeleted', subject: name, detail: `Undeleted by ${actor.name}` });
  for (const deadlineMs = clock.now() + TIMEOUT_MS; ; await clock.sleep(POLL_INTERVAL_MS, signal)) {
    const requested = (await listCopies()).filter(({ record }) => record?.isUndeleteRequested);
    const listed = (await store.list(signal)).filter((found) => found.name === name).map(({ replica }) => replica);
    const waiting = locations.filter((at) => !listed.includes(at) || requested.some(({ replica }) => replica === at));
    if (waiting.length === 0 || clock.now() >= deadlineMs)
      return { restored: locations.filter((location) => !waiting.includes(location)), waiting };
  }
};

/** The files are removed directly, because a request in etcd could be forged with a restored snapshot. */
const purge = async (
  { context, deletedFiles }: { readonly context: SnapshotContext; readonly deletedFiles: DeletedFiles },
  name: string,
  signal: AbortSignal,
) => {
  const { dir, s3 } = context.backupPolicy.now();
  const store = context.stores.backups;
  const entries = (await deletedFiles.list(dir)).filter(({ copy }) => copy.name === name);
  for (const entry of entries) await removeDeletedFile(entry);
  const purged = entries.length > 0 ? [context.self().name] : [];
  if (s3 !== undefined && context.gate.isOpen()) {
    const { current, former } = await getBucketLocations(context, s3, signal);
    const objects = await connectToBucket(context, s3);
    try {
      for (const { place, folder } of [current, ...former])
        if (await purgeBucketCopy(objects, folder + name, context.gate.pass(signal))) purged.push(place);
    } finally {
      objects.close();
    }
  }
  for (const found of await store.listDeleted(signal))
    if (found.record?.name === name && purged.includes(found.replica))
      await store.writeDeleted({ ...found, record: null }, signal);
  if (purged.length > 0)
    context.events.record({
      type: 'backup.purged',
      subject: name,
      detail: `Removed by root from ${purged.join(', ')}`,
    });
  return { purged };
};

/** Creates the operations on deleted cluster backups. */
export const createUndeleteApi = (context: SnapshotContext, deletedFiles: DeletedFiles) => {
  const store = context.stores.backups;
  return {
    listDeleted: async (signal: AbortSignal) => ({ snapshots: await list(store, signal) }),
    /** Requests that all deleted copies return, and waits briefly for them. Throws `NOT_FOUND`. */
    undelete: (name: string, mutation: MutationContext) =>
      undelete({ store, clock: context.clock, events: context.events }, name, mutation),
    /** Permanently removes the deleted copies on this replica and in its object store. Only root may call this. */
    purge: (name: string, signal: AbortSignal) => purge({ context, deletedFiles }, name, signal),
  };
};
