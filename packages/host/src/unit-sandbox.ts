/**
 * Determines whether the sandbox of the daemon's systemd unit allows access to a path. A configuration check that runs
 * in a shell needs this, because the shell sees a different file system than the service does.
 *
 * The rules follow systemd.exec(5). This file only reads the unit files. It does not call systemd or change anything.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DAEMON_UNIT } from './systemd';

/** The unit search path. As in systemd, the first directory that contains a file takes precedence. */
export const UNIT_SEARCH_PATH = [
  '/etc/systemd/system',
  '/run/systemd/system',
  '/usr/local/lib/systemd/system',
  '/usr/lib/systemd/system',
  '/lib/systemd/system',
];

export type Access = 'read' | 'write';
/**
 * The access that a rule grants. `hidden` means that the service sees nothing or something else, such as a private
 * /tmp.
 */
type Permission = 'write' | 'read' | 'hidden';
/** The access to a directory tree. `setting` is the unit setting that causes it, such as `PrivateTmp=yes`. */
type Rule = { readonly path: string; readonly permission: Permission; readonly setting: string };
/** The file system restrictions of the daemon's unit. */
export type UnitSandbox = {
  readonly file: string;
  readonly rules: readonly Rule[];
  /** True for `ProtectHome=yes`. */
  readonly hidesHomes: boolean;
  /** True if the service has a capability that bypasses read permission checks. */
  readonly readsAll: boolean;
};

/** Reads the daemon's unit file and its drop-ins. Returns null if the unit is not installed. */
export const readUnitSandbox = async (
  directories: readonly string[] = UNIT_SEARCH_PATH,
): Promise<UnitSandbox | null> => {
  const texts: string[] = [];
  let file: string | null = null;
  for (const directory of directories) {
    const text = await readFile(join(directory, DAEMON_UNIT), 'utf8').catch(() => null);
    if (text === null) continue;
    file = join(directory, DAEMON_UNIT);
    texts.push(text);
    break;
  }
  if (file === null) return null;
  const dropIns = new Map<string, string>();
  for (const directory of directories.toReversed()) {
    const folder = join(directory, `${DAEMON_UNIT}.d`);
    for (const name of await readdir(folder).catch((): string[] => []))
      if (name.endsWith('.conf')) dropIns.set(name, join(folder, name));
  }
  for (const [, path] of [...dropIns].sort(([a], [b]) => (a < b ? -1 : 1)))
    texts.push(await readFile(path, 'utf8').catch(() => ''));
  return buildSandbox(file, parseServiceSettings(texts));
};

type Settings = ReadonlyMap<string, readonly string[]>;

/** Collects the values of each key in the [Service] section, in order. An empty value resets the key. */
const parseServiceSettings = (texts: readonly string[]): Settings => {
  const settings = new Map<string, string[]>();
  for (const text of texts) {
    let section = '';
    for (const line of text.replaceAll(/\\\n/g, ' ').split('\n')) {
      const match = /^\s*(?:\[(\w+)\]|([A-Za-z]\w*)\s*=\s*(.*?))\s*$/.exec(line);
      if (match?.[1] !== undefined) section = match[1];
      const key = match?.[2];
      const value = match?.[3] ?? '';
      if (section !== 'Service' || key === undefined) continue;
      if (value === '') settings.delete(key);
      else settings.set(key, [...(settings.get(key) ?? []), value]);
    }
  }
  return settings;
};

const isOn = (value: string): boolean => /^(yes|true|on|1)$/i.test(value);

const buildSandbox = (file: string, settings: Settings): UnitSandbox => {
  const lastValue = (key: string): string => settings.get(key)?.at(-1) ?? '';
  const listValues = (key: string): readonly string[] =>
    (settings.get(key) ?? []).flatMap((value) => value.split(/\s+/)).filter((entry) => entry !== '');
  const pathListRules = (key: string, permission: Permission): Rule[] =>
    listValues(key).map((entry) => ({
      path:
        entry
          .replace(/^[-+]+/, '')
          .split(':')
          .at(-1) ?? '',
      permission,
      setting: `${key}=${entry}`,
    }));
  const managedDirectoryRules = (key: string, root: string): Rule[] =>
    listValues(key).map((name) => ({ path: join(root, name), permission: 'write', setting: `${key}=${name}` }));
  const createRules = (paths: readonly string[], permission: Permission, setting: string): Rule[] =>
    paths.map((path) => ({ path, permission, setting }));
  const system = lastValue('ProtectSystem');
  const home = lastValue('ProtectHome');
  const readOnly = system === 'strict' ? ['/'] : ['/usr', '/boot', '/efi', ...(system === 'full' ? ['/etc'] : [])];
  return {
    file,
    hidesHomes: isOn(home),
    // Without CapabilityBoundingSet, the service has all capabilities of root.
    readsAll:
      settings.get('CapabilityBoundingSet') === undefined ||
      listValues('CapabilityBoundingSet').some((capability) => /^(~|CAP_DAC_(READ_SEARCH|OVERRIDE)$)/.test(capability)),
    // If two rules have the same path, the later rule wins.
    rules: [
      ...(system === 'strict' || system === 'full' || isOn(system)
        ? createRules(readOnly, 'read', `ProtectSystem=${system}`)
        : []),
      ...(system === 'strict' ? createRules(['/dev', '/proc', '/sys'], 'write', `ProtectSystem=${system}`) : []),
      ...(home === '' || /^(no|false|off|0)$/i.test(home)
        ? []
        : createRules(
            ['/home', '/root', '/run/user'],
            home === 'read-only' ? 'read' : 'hidden',
            `ProtectHome=${home}`,
          )),
      ...(isOn(lastValue('PrivateTmp')) ? createRules(['/tmp', '/var/tmp'], 'hidden', 'PrivateTmp=yes') : []),
      ...managedDirectoryRules('StateDirectory', '/var/lib'),
      ...managedDirectoryRules('CacheDirectory', '/var/cache'),
      ...managedDirectoryRules('LogsDirectory', '/var/log'),
      ...managedDirectoryRules('RuntimeDirectory', '/run'),
      ...pathListRules('ReadOnlyPaths', 'read'),
      ...pathListRules('BindReadOnlyPaths', 'read'),
      ...pathListRules('ReadWritePaths', 'write'),
      ...pathListRules('BindPaths', 'write'),
      ...pathListRules('InaccessiblePaths', 'hidden'),
    ],
  };
};

/**
 * Returns the unit setting that denies the service this access to the path, or null if the access is allowed. The rule
 * for the most specific directory applies.
 */
export const findBlockingSetting = (
  { rules, hidesHomes }: UnitSandbox,
  path: string,
  access: Access,
): string | null => {
  const matchingRules = rules.filter((rule) =>
    `${path.replace(/\/+$/, '')}/`.startsWith(rule.path === '/' ? '/' : `${rule.path.replace(/\/+$/, '')}/`),
  );
  // With ProtectHome=yes, no other rule can expose a path inside a home directory.
  const home = hidesHomes ? matchingRules.find(({ setting }) => setting.startsWith('ProtectHome=')) : undefined;
  const nearest =
    home ??
    matchingRules.reduce<Rule | null>(
      (best, rule) => (best === null || rule.path.length >= best.path.length ? rule : best),
      null,
    );
  if (nearest === null || nearest.permission === 'write' || nearest.permission === access) return null;
  return nearest.setting;
};

/** An access that the service needs, but that the unit denies. */
export type DeniedAccess = {
  readonly path: string;
  readonly access: Access;
  /** The unit setting that denies the access. */
  readonly setting: string;
};

/** Returns the text of a systemd drop-in that grants the denied accesses. */
export const formatDropIn = (denials: readonly DeniedAccess[]): string => {
  const isHidden = ({ setting }: DeniedAccess): boolean => /^(ProtectHome|PrivateTmp|InaccessiblePaths)=/.test(setting);
  const lines = denials.map((denial) => {
    if (denial.setting.startsWith('CapabilityBoundingSet')) return 'CapabilityBoundingSet=CAP_DAC_READ_SEARCH';
    if (isHidden(denial)) return `${denial.access === 'write' ? 'BindPaths' : 'BindReadOnlyPaths'}=${denial.path}`;
    return `ReadWritePaths=${denial.path}`;
  });
  const home = denials.some(({ setting }) => setting.startsWith('ProtectHome=')) ? ['ProtectHome=tmpfs'] : [];
  return ['[Service]', ...home, ...new Set(lines)].join('\n');
};
