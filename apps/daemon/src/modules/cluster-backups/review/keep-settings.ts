/**
 * Keeps the cluster settings through a restore. Older settings could let a removed identity provider or group sign in
 * again, move the virtual IP, or shorten the HA lease that nodes hold. The functions are pure.
 */
import { isAccessSetting, type SettingsRecord } from '@quorate/core/config/cluster-settings';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { tryDecode } from '../../../platform/store/records';
import { listChangedKeys } from '../../cluster/settings/plan-update';
import { settingsCodec } from '../../cluster/settings/store';
import type { RecordChange } from './change-list';
import { type DataSet, isUnchanged } from './data-sets';
import { isUnseen, type MergeInput, type MergeResult } from './keep-revocations';

const KEY = keys.clusterSettings;
const CHANGE = { key: KEY, kind: 'settings', name: 'cluster', changesFilters: false } as const;

const decode = (kv: KeyValue | undefined): SettingsRecord | null => (kv ? tryDecode(settingsCodec, kv) : null);

/** A rotation of the cluster key changes the ciphertexts, so only the presence of a secret is compared. */
const toValues = (record: SettingsRecord | null) => ({
  ...record?.values,
  ...Object.fromEntries(Object.keys(record?.secrets ?? {}).map((key) => [key, true])),
});

/** Plans the write that keeps the current settings. The restored ones apply if they are newer, or the only readable ones. */
export const keepSettings = ({ current, target, gaps, isSelected }: MergeInput): MergeResult => {
  const versions = { key: KEY, id: '', current: current.get(KEY), target: target.get(KEY) };
  if (!isSelected(KEY) || isUnchanged(versions) || (versions.current ?? versions.target) === undefined)
    return { writes: [], changes: [] };
  const record = decode(versions.current);
  const changedKeys = listChangedKeys(toValues(record), toValues(decode(versions.target)));
  if (isUnseen(gaps, versions) || (versions.current !== undefined && record === null))
    return { writes: [], changes: describeRestored(changedKeys) };
  const details = changedKeys.map((key) => `The current value of ${key} stays in force.`);
  return {
    writes: [{ key: KEY, value: versions.current?.value ?? null }],
    changes: details.length === 0 ? [] : [{ ...CHANGE, action: 'kept', details, opensAccess: false }],
  };
};

/** Lists the settings of a backup that is restored without the newer state. */
export const describeUnverifiedSettings = (target: DataSet): RecordChange[] =>
  describeRestored(Object.keys(toValues(decode(target.get(KEY)))));

const describeRestored = (settingKeys: readonly string[]): RecordChange[] => {
  const details = settingKeys.map((key) => `The restored value of ${key} applies.`);
  const opensAccess = settingKeys.some(isAccessSetting);
  return details.length === 0 ? [] : [{ ...CHANGE, action: 'changed', details, opensAccess }];
};
