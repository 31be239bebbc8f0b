/**
 * What the unit of the daemon lets it do with a path, read from the files that systemd reads: somebody who checks a configuration from a shell sees another
 * file system than the service will. As systemd.exec(5) has it; nothing here asks systemd, or changes anything.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { UNIT } from './systemd';

/** The first that has the file wins, as for systemd. */
const DIRECTORIES = [
  '/etc/systemd/system',
  '/run/systemd/system',
  '/usr/local/lib/systemd/system',
  '/usr/lib/systemd/system',
  '/lib/systemd/system',
];

export type Access = 'read' | 'write';
/** `hidden`: there is nothing there, or something else (a private /tmp). */
type Reach = 'write' | 'read' | 'hidden';
type Rule = { readonly path: string; readonly reach: Reach; readonly why: string };
export type UnitSandbox = {
  readonly file: string;
  readonly rules: readonly Rule[];
  readonly hidesHomes: boolean;
  readonly readsAll: boolean;
};

/** Null: no such unit is installed on this host. */
export const readUnitSandbox = async (directories: readonly string[] = DIRECTORIES): Promise<UnitSandbox | null> => {
  const texts: string[] = [];
  let file: string | null = null;
  for (const directory of directories) {
    const text = await readFile(join(directory, UNIT), 'utf8').catch(() => null);
    if (text === null) continue;
    file = join(directory, UNIT);
    texts.push(text);
    break;
  }
  if (file === null) return null;
  const dropIns = new Map<string, string>();
  for (const directory of directories.toReversed()) {
    const folder = join(directory, `${UNIT}.d`);
    for (const name of await readdir(folder).catch((): string[] => []))
      if (name.endsWith('.conf')) dropIns.set(name, join(folder, name));
  }
  for (const [, path] of [...dropIns].sort(([one], [other]) => (one < other ? -1 : 1)))
    texts.push(await readFile(path, 'utf8').catch(() => ''));
  return sandboxOf(file, settingsIn(texts));
};

type Settings = ReadonlyMap<string, readonly string[]>;

/** Values of each key of the section [Service], in order; an empty one takes back those before. */
const settingsIn = (texts: readonly string[]): Settings => {
  const settings = new Map<string, string[]>();
  for (const text of texts) {
    let section = '';
    for (const line of text.replaceAll(/\\\n/g, ' ').split('\n')) {
      const found = /^\s*(?:\[(\w+)\]|([A-Za-z]\w*)\s*=\s*(.*?))\s*$/.exec(line);
      if (found?.[1] !== undefined) section = found[1];
      const key = found?.[2];
      const value = found?.[3] ?? '';
      if (section !== 'Service' || key === undefined) continue;
      if (value === '') settings.delete(key);
      else settings.set(key, [...(settings.get(key) ?? []), value]);
    }
  }
  return settings;
};

const isOn = (value: string): boolean => /^(yes|true|on|1)$/i.test(value);

const sandboxOf = (file: string, settings: Settings): UnitSandbox => {
  const last = (key: string): string => settings.get(key)?.at(-1) ?? '';
  const words = (key: string): readonly string[] =>
    (settings.get(key) ?? []).flatMap((value) => value.split(/\s+/)).filter((word) => word !== '');
  const each = (key: string, reach: Reach): Rule[] =>
    words(key).map((word) => ({
      path:
        word
          .replace(/^[-+]+/, '')
          .split(':')
          .at(-1) ?? '',
      reach,
      why: `${key}=${word}`,
    }));
  const below = (key: string, root: string): Rule[] =>
    words(key).map((name) => ({ path: join(root, name), reach: 'write', why: `${key}=${name}` }));
  const some = (paths: readonly string[], reach: Reach, why: string): Rule[] =>
    paths.map((path) => ({ path, reach, why }));
  const system = last('ProtectSystem');
  const home = last('ProtectHome');
  const readOnly = system === 'strict' ? ['/'] : ['/usr', '/boot', '/efi', ...(system === 'full' ? ['/etc'] : [])];
  return {
    file,
    hidesHomes: isOn(home),
    // Without a word about them it has every power of root.
    readsAll:
      settings.get('CapabilityBoundingSet') === undefined ||
      words('CapabilityBoundingSet').some((one) => /^(~|CAP_DAC_(READ_SEARCH|OVERRIDE)$)/.test(one)),
    // The later of two about one path holds.
    rules: [
      ...(system === 'strict' || system === 'full' || isOn(system)
        ? some(readOnly, 'read', `ProtectSystem=${system}`)
        : []),
      ...(system === 'strict' ? some(['/dev', '/proc', '/sys'], 'write', `ProtectSystem=${system}`) : []),
      ...(home === '' || /^(no|false|off|0)$/i.test(home)
        ? []
        : some(['/home', '/root', '/run/user'], home === 'read-only' ? 'read' : 'hidden', `ProtectHome=${home}`)),
      ...(isOn(last('PrivateTmp')) ? some(['/tmp', '/var/tmp'], 'hidden', 'PrivateTmp=yes') : []),
      ...below('StateDirectory', '/var/lib'),
      ...below('CacheDirectory', '/var/cache'),
      ...below('LogsDirectory', '/var/log'),
      ...below('RuntimeDirectory', '/run'),
      ...each('ReadOnlyPaths', 'read'),
      ...each('BindReadOnlyPaths', 'read'),
      ...each('ReadWritePaths', 'write'),
      ...each('BindPaths', 'write'),
      ...each('InaccessiblePaths', 'hidden'),
    ],
  };
};

/** What keeps the service from it, as the unit says it; null: nothing does. The rule about the nearest directory above it holds. */
export const refusalOfUnit = ({ rules, hidesHomes }: UnitSandbox, path: string, access: Access): string | null => {
  const over = rules.filter((rule) =>
    `${path.replace(/\/+$/, '')}/`.startsWith(rule.path === '/' ? '/' : `${rule.path.replace(/\/+$/, '')}/`),
  );
  // What lies in a hidden home cannot be shown again.
  const home = hidesHomes ? over.find(({ why }) => why.startsWith('ProtectHome=')) : undefined;
  const nearest =
    home ??
    over.reduce<Rule | null>(
      (best, rule) => (best === null || rule.path.length >= best.path.length ? rule : best),
      null,
    );
  if (nearest === null || nearest.reach === 'write' || nearest.reach === access) return null;
  return nearest.why;
};

export type Need = {
  readonly path: string;
  readonly access: Access /** What keeps the service from it. */;
  readonly why: string;
};

/** The lines of a drop-in with which the unit lets the service do what it needs. */
export const dropInFor = (needs: readonly Need[]): string => {
  const isHidden = ({ why }: Need): boolean => /^(ProtectHome|PrivateTmp|InaccessiblePaths)=/.test(why);
  const lines = needs.map((need) => {
    if (need.why.startsWith('CapabilityBoundingSet')) return 'CapabilityBoundingSet=CAP_DAC_READ_SEARCH';
    if (isHidden(need)) return `${need.access === 'write' ? 'BindPaths' : 'BindReadOnlyPaths'}=${need.path}`;
    return `ReadWritePaths=${need.path}`;
  });
  const home = needs.some(({ why }) => why.startsWith('ProtectHome=')) ? ['ProtectHome=tmpfs'] : [];
  return ['[Service]', ...home, ...new Set(lines)].join('\n');
};
