import type { Setting } from '@quorate/core/api/settings';

export type SettingGroup = { readonly key: string; readonly title: string; readonly settings: readonly Setting[] };

const titles: Readonly<Record<string, string>> = {
  '': 'General',
  etcd: 'etcd',
  cluster_join: 'Joining a cluster',
  cluster_ca: 'Cluster CA',
  'listeners.public': 'Public listener',
  'listeners.replica': 'Replica listener',
  'listeners.admin_socket': 'Admin socket',
  membership: 'Membership',
  'access.oidc': 'Single sign-on (OIDC)',
  'workers.backup': 'Cluster backups',
  'workers.backup.s3': 'Object store (S3)',
  log: 'Logging',
};

/** By what stands before the last dot, in the order of the schema; only those that contain the text in key, value or description. */
export const groupSettings = (settings: readonly Setting[], text: string, onlySet: boolean): readonly SettingGroup[] => {
  const wanted = text.toLowerCase();
  const groups = new Map<string, Setting[]>();
  for (const setting of settings) {
    if (onlySet && setting.isDefault) continue;
    if (!`${setting.key} ${setting.value ?? ''} ${setting.description}`.toLowerCase().includes(wanted)) continue;
    const key = setting.key.split('.').slice(0, -1).join('.');
    groups.set(key, [...(groups.get(key) ?? []), setting]);
  }
  return [...groups].map(([key, own]) => ({ key, title: titles[key] ?? key, settings: own }));
};

/** As it stands in the file: "etcd.name" is "etcd:" with "  name: …" below. */
export const yamlOf = (key: string, value: string): string =>
  key
    .split('.')
    .map((part, depth, parts) => `${'  '.repeat(depth)}${part}:${depth === parts.length - 1 ? ` ${value}` : ''}`)
    .join('\n');
