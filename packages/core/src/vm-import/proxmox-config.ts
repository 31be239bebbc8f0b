/**
 * Parses the configuration file of a Proxmox VE VM, and records which keys and properties a reader consumes. Source:
 * the manual page qm.conf(5).
 */
import { invalidSourceError, toSafeText } from './source-text';

/** The value of a key such as `net0: virtio=…,bridge=vmbr0`. A value without a name has the name that `open` gives it. */
export type Properties = {
  /** Returns a property without consuming it. */
  readonly get: (name: string) => string | undefined;
  /** Consumes a property and returns it. With `pattern`, a value that does not match is neither consumed nor returned. */
  readonly take: (name: string, pattern?: RegExp) => string | undefined;
};
export type ProxmoxConfig = ReturnType<typeof parseProxmoxConfig>;

type Entry = { readonly value: string; readonly consumed: Set<string>; defaultName: string };

/** The limit of a file in Proxmox VE's cluster file system. */
const MAX_CONFIG_LENGTH = 2 ** 20;
/** Only these keys and properties are listed with their values, because any other value could be a secret. */
const PUBLIC_KEY =
  /^(agent|audio0|balloon|cpu|cpulimit|cpuunits|hotplug|hugepages|localtime|nameserver|numa|onboot|rng0|scsihw|searchdomain|startdate|vga|watchdog|(hostpci|ipconfig|usb|serial|parallel|unused)\d+)$/;
const PUBLIC_PROPERTY = /^(aio|cache|down|firewall|mtu|queues|rate|ro|ssd|trunks|version|(m?bps|iops)\w*)$/;
/** Explains keys that users do not see in Proxmox VE's web interface. A key is listed whether or not it is here. */
const KEY_DESCRIPTIONS: readonly (readonly [RegExp, string])[] = [
  [/^args$/, 'QEMU arguments'],
  [/^(ci(custom|password|type|upgrade|user)|ipconfig\d+|nameserver|searchdomain|sshkeys)$/, 'cloud-init'],
  [/^hostpci\d+$/, 'PCI passthrough'],
  [/^usb\d+$/, 'USB device'],
  [/^unused\d+$/, 'unused disk'],
  [/^vmgenid$/, 'VM generation ID'],
];

const splitProperties = ({ value, defaultName }: Entry): [string, string][] =>
  value
    .split(',')
    .filter((part) => part.trim() !== '')
    .map((part) => {
      const separator = part.indexOf('=');
      return separator < 0 ? [defaultName, part.trim()] : [part.slice(0, separator).trim(), part.slice(separator + 1)];
    });

/** Comments hold the description, with percent-encoded UTF-8. */
const decodeComment = (text: string): string =>
  text.replace(/(?:%[0-9a-f]{2})+/gi, (encoded) =>
    new TextDecoder().decode(Uint8Array.from(encoded.slice(1).split('%'), (hex) => Number.parseInt(hex, 16))),
  );

const describeSection = (name: string): string => {
  if (/^pending$/i.test(name)) return 'pending changes';
  return name.startsWith('special:') ? `section [${toSafeText(name, 60)}]` : `snapshot ${toSafeText(name, 60)}`;
};

const describeRemains = (key: string, entry: Entry, reason: string | undefined): string[] => {
  if (entry.consumed.size === 0) {
    const description = reason ?? KEY_DESCRIPTIONS.find(([pattern]) => pattern.test(key))?.[1];
    const value = PUBLIC_KEY.test(key) ? `: ${toSafeText(entry.value, 200)}` : '';
    return [`${key}${description === undefined ? '' : ` (${description})`}${value}`];
  }
  const remains = splitProperties(entry)
    .filter(([name]) => !entry.consumed.has(name) && !entry.consumed.has(','))
    .map(([name, value]) => toSafeText(PUBLIC_PROPERTY.test(name) ? `${name}=${value}` : name, 60));
  return remains.length === 0 ? [] : [`${key}: ${remains.join(', ')}`];
};

/**
 * Parses the current configuration. Snapshots, pending changes and special sections are only listed.
 *
 * @throws AppError `IMPORT_SOURCE_INVALID` if the text is too long.
 */
export const parseProxmoxConfig = (text: string) => {
  if (text.length > MAX_CONFIG_LENGTH) throw invalidSourceError('the configuration of the VM is larger than 1 MiB');
  const entries = new Map<string, Entry>();
  const reasons = new Map<string, string>();
  const comments: string[] = [];
  const others: string[] = [];
  let isInSection = false;
  for (const [index, line] of text.split('\n').entries()) {
    const [, section] = /^\[([^\]]+)\]$/.exec(line.trim()) ?? [];
    if (section !== undefined) others.push(describeSection(section));
    isInSection ||= section !== undefined;
    // `vzdump` appends comments that describe the backup.
    if (isInSection || line.trim() === '' || /^#(qmdump|vzdump)#/.test(line)) continue;
    const [prefix, key] = /^([a-z][\w-]{0,59}):/.exec(line) ?? [];
    if (line.startsWith('#')) comments.push(decodeComment(line.slice(1)));
    else if (prefix === undefined || key === undefined) others.push(`line ${index + 1}, which is not a setting`);
    else entries.set(key, { value: line.slice(prefix.length).trim(), consumed: new Set(), defaultName: 'value' });
  }
  /** Consumes a whole value and returns it. With `pattern`, a value that does not match is not consumed or returned. */
  const take = (key: string, pattern = /^/): string | undefined => {
    const entry = entries.get(key);
    if (entry === undefined || !pattern.test(entry.value)) return undefined;
    // No property can have this name.
    entry.consumed.add(',');
    return entry.value;
  };
  return {
    description: [...comments, decodeComment(take('description') ?? '')].join('\n'),
    /** Returns the keys that match, with their numbers in ascending order. */
    listKeys: (pattern: RegExp): string[] =>
      [...entries.keys()].filter((key) => pattern.test(key)).sort(new Intl.Collator('en', { numeric: true }).compare),
    get: (key: string): string | undefined => entries.get(key)?.value,
    take,
    /** Returns the properties of a key. `defaultName` is the property whose name may be omitted. */
    open: (key: string, defaultName = 'value'): Properties => {
      const entry = entries.get(key);
      if (entry !== undefined) entry.defaultName = defaultName;
      const values = new Map(entry === undefined ? [] : splitProperties(entry));
      return {
        get: (name) => values.get(name),
        take: (name, pattern = /^/) => {
          const value = values.get(name);
          if (value === undefined || !pattern.test(value)) return undefined;
          entry?.consumed.add(name);
          return value;
        },
      };
    },
    /** Adds a phrase to the entry of a key that is not consumed. */
    explain: (key: string, reason: string): void => void reasons.set(key, reason),
    /** Lists the keys, properties, sections and lines that were not consumed. */
    listUnconsumed: (): string[] => [
      ...[...entries].flatMap(([key, entry]) => describeRemains(key, entry, reasons.get(key))),
      ...others,
    ],
  };
};
