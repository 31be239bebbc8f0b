// Groups, searches and formats a replica's settings for the Settings page.

import type { Setting } from '@quorate/core/api/settings';

export type SettingGroup = { readonly key: string; readonly title: string; readonly settings: readonly Setting[] };

/** The key of the group that holds every setting whose value was changed from the default. */
export const CHANGED_GROUP_KEY = '(changed)';

const titles: Readonly<Record<string, string>> = {
  [CHANGED_GROUP_KEY]: 'Changed from the default',
  '': 'General',
  etcd: 'etcd',
  cluster_join: 'Joining a cluster',
  cluster_ca: 'Cluster CA',
  'listeners.public': 'Public listener',
  'listeners.replica': 'Cluster listener',
  'listeners.admin_socket': 'Admin socket',
  virtual_ip: 'Virtual IP',
  membership: 'Membership',
  history: 'Metrics history',
  maintenance: 'Database maintenance',
  access: 'Access control',
  'access.oidc': 'Single sign-on (OIDC)',
  kv: 'Key-value store',
  files: 'Files',
  host: 'Host management',
  node: 'VM host',
  'node.network': 'VM networking',
  vms: 'VM quotas',
  workers: 'Job workers',
  'workers.backup': 'Cluster backups',
  'workers.backup.s3': 'Object store (S3)',
  log: 'Logging',
};

/**
 * Groups the settings that match a search. Changed settings come first, in one group. The other settings are grouped by
 * the part of their key before the last dot, in schema order.
 *
 * @param text - Matched against key, value, description and section title, ignoring case.
 */
export const groupSettings = (settings: readonly Setting[], text: string): readonly SettingGroup[] => {
  const needle = text.toLowerCase();
  const groups = new Map<string, Setting[]>([[CHANGED_GROUP_KEY, []]]);
  for (const setting of settings) {
    const section = setting.key.split('.').slice(0, -1).join('.');
    if (
      !`${setting.key} ${setting.value ?? ''} ${setting.description} ${titles[section] ?? ''}`
        .toLowerCase()
        .includes(needle)
    )
      continue;
    if (!groups.has(section)) groups.set(section, []);
    groups.get(setting.isDefault ? section : CHANGED_GROUP_KEY)?.push(setting);
  }
  return [...groups]
    .filter(([, members]) => members.length > 0)
    .map(([key, members]) => ({ key, title: titles[key] ?? key, settings: members }));
};
