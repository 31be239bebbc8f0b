/**
 * An index of the VM backup records, which follows the replica's shared watch. It holds a few fields of each record, so
 * that a backup job reads only the records that concern it.
 */

import { getProjectOf } from '@quorate/core/resources/names';
import type { KeyValue } from '@quorate/etcd/api';
import { memoizeByObject } from '@quorate/kit/memoize';
import { createIndexedCopy } from '../../../platform/resources/indexed-copy';
import type { Resources } from '../../../platform/resources/resource-store';
import { keysForKind } from '../../../platform/store/keys';
import { tryDecode } from '../../../platform/store/records';
import { createVmBackupsStore, type VmBackupRecord, vmBackupCodec } from './vm-backup';

const RECORDS_PER_BATCH = 50;

const toEntry = (kv: KeyValue, name: string) => {
  const record = tryDecode(vmBackupCodec, kv);
  if (record === null) return null;
  return {
    name,
    modRevision: kv.modRevision,
    createRevision: kv.createRevision,
    vmId: record.vm.id,
    vmName: record.vm.name,
    takenAtMs: record.takenAtMs,
    phase: record.phase,
    policy: record.policy ?? null,
    repository: record.repository,
    snapshotId: record.content?.snapshotId ?? null,
    isOffSite: record.place.kind === 'object-store',
    hasFailedVerification: record.verification?.outcome === 'failed',
    isInUse: record.work !== null,
  };
};
type Entry = NonNullable<ReturnType<typeof toEntry>>;
type IndexName = 'vmId' | 'vmName' | 'repository' | 'flag' | 'project';

/** Returns the index of a replica. The index is loaded by the first read. */
export const getVmBackupIndex = memoizeByObject((resources: Resources) => {
  const store = createVmBackupsStore(resources.etcd);
  const copy = createIndexedCopy<Entry, IndexName>({
    prefix: keysForKind('compute/vm-backups').prefix,
    decode: toEntry,
    indexes: {
      vmId: ({ vmId }) => [vmId],
      vmName: ({ vmName }) => [vmName],
      repository: ({ repository }) => [repository],
      flag: ({ isInUse }) => (isInUse ? ['in-use'] : []),
      project: ({ vmName }) => [getProjectOf(vmName)],
    },
    onChange: () => undefined,
  });
  const sync = (signal: AbortSignal): Promise<void> => resources.sync([copy.source], signal);
  const readRecords = async (index: IndexName, key: string, signal: AbortSignal): Promise<VmBackupRecord[]> => {
    await sync(signal);
    const entries = copy.find(index, key);
    const records: VmBackupRecord[] = [];
    for (let offset = 0; offset < entries.length; offset += RECORDS_PER_BATCH) {
      const batch = entries.slice(offset, offset + RECORDS_PER_BATCH).map(({ name }) => store.get(name, signal));
      records.push(...(await Promise.all(batch)).flatMap((found) => found?.value ?? []));
    }
    return records;
  };

  // Each result includes every acknowledged write and omits unreadable records. All methods throw the errors of etcd.
  return {
    /** Returns the indexed fields of all backups. `name` is the backup's ID. */
    list: (signal: AbortSignal): Promise<readonly Entry[]> => sync(signal).then(copy.all),
    listInRepository: (id: string, signal: AbortSignal) => sync(signal).then(() => copy.find('repository', id)),
    countInProject: async (project: string, signal: AbortSignal): Promise<number> => {
      await sync(signal);
      return copy.find('project', project).length;
    },
    readByVmId: (id: string, signal: AbortSignal) => readRecords('vmId', id, signal),
    readByVmName: (name: string, signal: AbortSignal) => readRecords('vmName', name, signal),
    /** Reads the backups that name a job, which may have ended. */
    readInUse: (signal: AbortSignal) => readRecords('flag', 'in-use', signal),
  };
});
export type VmBackupIndex = ReturnType<typeof getVmBackupIndex>;
