import type { Setting } from '@quorate/core/api/settings';

export type SettingGroup = { readonly key: string; readonly title: string; readonly settings: readonly Setting[] };

/** The key of the group that holds every setting whose value was changed from the default. */
export const CHANGED = '(changed)';

const titles: Readonly<Record<string, string>> = {
  [CHANGED]: 'Changed from the default',
  '': 'General',
  etcd: 'etcd',
  cluster_join: 'Joining a cluster',
  cluster_ca: 'Cluster CA',
  'listeners.public': 'Public listener',
  'listeners.replica': 'Replica listener',
  'listeners.admin_socket': 'Admin socket',
  virtual_ip: 'Virtual IP',
  membership: 'Membership',
  maintenance: 'Database maintenance',
  access: 'Access control',
  'access.oidc': 'Single sign-on (OIDC)',
  kv: 'Key-value store',
  files: 'Files',
  node: 'Node',
  vms: 'VM quotas',
  workers: 'Job workers',
  'workers.backup': 'Cluster backups',
  'workers.backup.s3': 'Object store (S3)',
  log: 'Logging',
};

/**
 * Groups the settings that match a search. Changed settings come first, in one group. The other settings are grouped by the part of their key before the
 * last dot, in the order of the schema.
 *
 * @param text - Matched against key, value, description and section title, ignoring case.
 */
export const groupSettings = (settings: readonly Setting[], text: string): readonly SettingGroup[] => {
  const wanted = text.toLowerCase();
  const groups = new Map<string, Setting[]>([[CHANGED, []]]);
  for (const setting of settings) {
    const section = setting.key.split('.').slice(0, -1).join('.');
    if (
      !`${setting.key} ${setting.value ?? ''} ${setting.description} ${titles[section] ?? ''}`
        .toLowerCase()
        .includes(wanted)
    )
      continue;
    if (!groups.has(section)) groups.set(section, []);
    groups.get(setting.isDefault ? section : CHANGED)?.push(setting);
  }
  return [...groups]
    .filter(([, own]) => own.length > 0)
    .map(([key, own]) => ({ key, title: titles[key] ?? key, settings: own }));
};

/** As it stands in the file: "etcd.name" is "etcd:" with "  name: …" below. */
export const yamlOf = (key: string, value: string): string =>
  key
    .split('.')
    .map((part, depth, parts) => `${'  '.repeat(depth)}${part}:${depth === parts.length - 1 ? ` ${value}` : ''}`)
    .join('\n');
