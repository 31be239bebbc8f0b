/**
 * Compares the restored records with the newer ones, for every kind that declares `newer` or `ask`. No kind has its own
 * code here. The functions are pure.
 */
import { filterKinds, getKindTraits, type StoredKind } from '@quorate/core/browse/kinds';
import type { KeyValue } from '@quorate/etcd/api';
import * as z from 'zod';
import { keyToPath } from '../../../platform/store/walk-records';
import { getAction, type RecordChange } from './change-list';
import { type DataSet, isUnchanged, pairRecords, parseRecord, type RecordVersions } from './data-sets';
import { describeDifferences } from './describe-differences';
import { isUnseen, type MergeInput, type MergeResult, type RecordWrite } from './keep-revocations';

/** `offers` are the writes that roll the records back. */
export type Comparison = MergeResult & { readonly offers: readonly RecordWrite[] };
type CompareInput = MergeInput & { readonly isReadable: (kv: KeyValue) => boolean };

const KEPT_KINDS = filterKinds(({ restored }) => restored === 'newer' || restored === 'ask');
/** The `newer` kinds whose differences an administrator may not expect. The nodes report on the VMs later. */
const LISTED_NEWER_KINDS: readonly StoredKind[] = ['settings/cluster'];
const ObjectSchema = z.looseObject({});
const POLICY_SCHEDULE = /^schedules\/vm-backup-policy\./;

/** Returns the ID with which a record is rolled back. A VM backup policy and its schedule share one. */
export const getRollBackId = (key: string): string =>
  keyToPath(key).replace(POLICY_SCHEDULE, 'compute/vm-backup-policies/');

/** Plans the writes that keep the newer records, and lists what an administrator can roll back. */
export const compareRecords = (input: CompareInput): Comparison => {
  const results = KEPT_KINDS.flatMap((kind) =>
    pairRecords(input, kind)
      .filter((versions) => input.isSelected(versions.key) && !isUnchanged(versions) && !isUnseen(input.gaps, versions))
      .map((versions) => compareRecord(kind, versions, input)),
  );
  return {
    writes: results.flatMap(({ write }) => write ?? []),
    offers: results.flatMap(({ offer }) => offer ?? []),
    changes: results.flatMap(({ change }) => change ?? []),
  };
};

const compareRecord = (
  kind: StoredKind,
  versions: RecordVersions,
  { isReadable }: CompareInput,
): { write?: RecordWrite; offer?: RecordWrite; change?: RecordChange } => {
  const { key, current, target } = versions;
  const { restored, isUsedByVms } = getKindTraits(kind);
  // An unreadable record is in force nowhere, and a restore is the way to repair it.
  if (restored === 'newer' && current !== undefined && !isReadable(current)) return {};
  const write = { key, value: current?.value ?? null };
  if (restored !== 'ask' && !LISTED_NEWER_KINDS.includes(kind)) return { write };
  const isKept = restored === 'newer' || (isUsedByVms === true && isCreatedLater(versions));
  const details = describeDifferences(kind, versions, { isKept });
  if (details.length === 0) return { write };
  const change = { key, kind, name: versions.id || 'cluster', details };
  if (isKept) return { write, change: { ...change, action: 'kept' } };
  const offer = { key, value: target?.value ?? null };
  const rollBackId = getRollBackId(key);
  if (rollBackId !== keyToPath(key)) return { write, offer };
  return {
    write,
    offer,
    change: { ...change, action: getAction(current !== undefined, target !== undefined), rollBackId },
  };
};

/** Returns true if the backup lacks the current resource. It may have an earlier one with the same name. */
const isCreatedLater = ({ current, target }: RecordVersions): boolean => {
  if (target === undefined) return true;
  const [currentId, targetId] = [current, target].map((kv) => parseRecord(ObjectSchema, kv)?.id);
  return currentId !== undefined && targetId !== undefined && currentId !== targetId;
};

/** Lists the restored records that would have needed a decision, if the newer data is lost. */
export const listUnverifiedRecords = (target: DataSet): RecordChange[] =>
  [...filterKinds(({ restored }) => restored === 'ask'), ...LISTED_NEWER_KINDS].flatMap((kind) =>
    pairRecords({ current: new Map(), target }, kind).map((versions) => ({
      key: versions.key,
      kind,
      name: versions.id || 'cluster',
      action: 'added' as const,
      details: describeDifferences(kind, versions, { isKept: true }),
    })),
  );
