/**
 * Runs dnsmasq. Each network has an instance for DHCP, router advertisements and DNS. One more instance runs on the host
 * and forwards outside names, because only the host can reach a name server on its loopback device or behind its VPN.
 */
import { chmod, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { LocalPort, Member, Overlay } from '@quorate/core/networks/network-state';
import { getLocalName } from '@quorate/core/resources/names';
import { getEui64Address } from '@quorate/core/text/ip-ranges';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { formatDhcpHost, listHostRecords, listOrderOptions, renderNetwork } from './dnsmasq-network';
import type { Host } from './host';
import type { HostResolver } from './host-resolver';
import { HOST_ADDRESS, type Namespace, RESOLVER_PORT } from './layout';
import type { NetworkModel } from './model';
import type { NodeState } from './node-state';

type Instance = {
  readonly options: readonly string[];
  /** The lines of the files that dnsmasq reads again on SIGHUP, by the option that names the file. */
  readonly files: Readonly<Record<string, readonly string[]>>;
  /** True if dnsmasq also watches the directories in `WATCHED`. */
  readonly isWatching?: boolean;
};
/** Lines for the files that have a watched directory. */
type Lines = Record<keyof typeof WATCHED, string[]>;
type NameServerPass = { readonly overlay: Overlay; readonly ports: readonly LocalPort[]; readonly isRepair: boolean };

/** For each file, the option that names a directory whose new files dnsmasq reads without a reload. */
const WATCHED = { 'addn-hosts': 'hostsdir', 'dhcp-hostsfile': 'dhcp-hostsdir' } as const;
/** Watching needs an inotify instance, of which root has only 128, and a smaller network reloads quickly enough. */
const MIN_MEMBERS_TO_WATCH = 500;
/** dnsmasq searches all names for each name in a new file, so a reload is faster for a larger change. */
const MAX_ADDED_MEMBERS = 32;
const MAX_ADDED_FILES = 500;
const COMMON_OPTIONS = ['keep-in-foreground', 'log-facility=-', 'pid-file=', 'no-hosts', 'no-resolv'];

/** Runs the forwarder on the host. It has no cache, so networks cannot observe each other's queries through it. */
export const applyResolver = (host: Host, { servers, hosts }: Omit<HostResolver, 'searchDomains'>): Promise<void> =>
  applyInstance(host, 'host', {
    options: [
      `listen-address=${HOST_ADDRESS}`,
      `port=${RESOLVER_PORT}`,
      'bind-dynamic',
      'cache-size=0',
      'dns-forward-max=900',
      ...listOrderOptions(servers),
    ],
    files: {
      'servers-file': servers.map((server) => `server=${server}`),
      'addn-hosts': hosts.map(({ address, names }) => [address, ...names].join(' ')),
    },
  });

/**
 * Returns the function that runs the DHCP and DNS server of a network. DNS has the names of all members, and DHCP
 * serves only local ports. A large network gets new members without a reload. Calls must not overlap.
 */
export const createNameServer = ({ host, dns }: NodeState, model: NetworkModel, { vni, ipv6Cidr, domain }: Overlay) => {
  const namespace = `network-${vni}` as const;
  const takeChanges = model.trackMembers('dnsmasq');
  const records = new Map<string, string>();
  /** The members that DHCP serves, by MAC address. The entry of a stopped VM stays until the next reload. */
  let clients = new Map<string, Member>();
  /** The settings of the running instance, or null if it must be reloaded. */
  let loadedSettings: string | null = null;
  let addedFiles = 0;
  const toRecord = (address: string | null, name: string) =>
    `${address} ${getLocalName(name)}.${domain} ${getLocalName(name)}`;
  const toLines = (hosts: string[], members: readonly Member[]): Lines => ({
    'addn-hosts': hosts,
    'dhcp-hostsfile': members.map((member) => formatDhcpHost(member, ipv6Cidr)),
  });
  /** Returns the new records, or null if a record has changed or was removed. */
  const updateRecords = (): string[] | null => {
    let added: string[] | null = [];
    for (const [key, { after }] of takeChanges()) {
      const addresses = after ? [after.address, getEui64Address(ipv6Cidr, after.mac)] : [];
      const text = after && addresses.map((address) => toRecord(address, after.vm)).join('\n');
      if (text === records.get(key)) continue;
      if (text === undefined || records.has(key)) added = null;
      if (text === undefined) records.delete(key);
      else added?.push(text);
      if (text !== undefined) records.set(key, text);
    }
    return added;
  };

  return async ({ overlay, ports, isRepair }: NameServerPass): Promise<void> => {
    const added = updateRecords();
    const local = ports.flatMap(({ mac }) => model.findMembers('mac', mac).slice(0, 1));
    const newClients = local.filter(({ mac }) => !clients.has(mac));
    const isWatching = records.size >= MIN_MEMBERS_TO_WATCH;
    const balancers = model.getBalancers().map(({ name, address }) => toRecord(address, name));
    const resolver = await dns.readHost();
    const otherRecords = [...balancers, ...listHostRecords(overlay, resolver, [records.values(), balancers])];
    const { options, files } = renderNetwork(overlay, { resolver, order: dns.order, local });
    // The entry of a NIC that has lost or gained the default route changes only with a reload.
    const hasChangedClient = local.some(
      ({ mac, isSecondary }) => clients.has(mac) && clients.get(mac)?.isSecondary !== isSecondary,
    );
    const settings = JSON.stringify([options, files, otherRecords, isWatching]);
    // Rewriting the files after an addition would cause a reload, so a repair then only looks for the process.
    const isIntact = !isRepair || (addedFiles > 0 && (await host.find(getName(namespace))) !== null);
    const isCurrent = settings === loadedSettings && isIntact && added !== null && !hasChangedClient;
    if (isCurrent && added.length + newClients.length === 0) return;
    loadedSettings = null;
    const isKept = newClients.length === 0 || (await assignLeases(host, namespace, newClients));
    if (isCurrent && isKept && isWatching && added.length <= MAX_ADDED_MEMBERS && addedFiles < MAX_ADDED_FILES) {
      addedFiles += 1;
      await addFiles(join(host.runDir, getName(namespace)), String(addedFiles), toLines(added, newClients));
      for (const member of newClients) clients.set(member.mac, member);
    } else {
      await assignLeases(host, namespace, local);
      const lines = toLines([...records.values(), ...otherRecords], local);
      await applyInstance(host, namespace, { options, files: { ...files, ...lines }, isWatching });
      clients = new Map(local.map((member) => [member.mac, member]));
      addedFiles = 0;
    }
    loadedSettings = settings;
  };
};

/**
 * Records which NICs may have leases. dnsmasq does not give an address to a new MAC address while the old lease lasts,
 * and only a restart clears its leases. Returns false if the instance was stopped for that reason.
 */
const assignLeases = async (host: Host, namespace: Namespace, members: readonly Member[]): Promise<boolean> => {
  const dir = join(host.runDir, getName(namespace));
  const lines = ((await readFileIfExists(join(dir, 'owners'))) ?? '').split('\n').filter(Boolean);
  const owners = new Map(lines.map((line) => [line.split(' ')[0], line.split(' ')[1]]));
  const desired = new Map(members.map(({ address, mac }) => [String(address), mac]));
  const isKept = [...desired].every(([address, mac]) => (owners.get(address) ?? mac) === mac);
  if (!isKept) await host.stop(getName(namespace));
  await mkdir(dir, { recursive: true });
  const entries = [...new Map([...(isKept ? owners : []), ...desired])].map((entry) => entry.join(' '));
  await updateFile(join(dir, 'owners'), entries);
  return isKept;
};

/** Each file is written outside its directory, so that dnsmasq never reads a part of it. */
const addFiles = async (dir: string, name: string, lines: Lines): Promise<void> => {
  for (const [file, option] of Object.entries(WATCHED)) {
    const added = lines[file as keyof Lines];
    if (added.length > 0) await replaceFile(join(dir, option, name), `${added.join('\n')}\n`, join(dir, 'added.new'));
  }
};

/** Stops the instance in a namespace and deletes its files. */
export const removeDnsmasq = async (host: Host, namespace: Namespace): Promise<void> => {
  await host.stop(getName(namespace));
  await rm(join(host.runDir, getName(namespace)), { recursive: true, force: true });
};

const getName = (namespace: Namespace): string => `dnsmasq-${namespace}`;

const applyInstance = async (host: Host, namespace: Namespace, instance: Instance): Promise<void> => {
  const { options, files, isWatching = false } = instance;
  const name = getName(namespace);
  const dir = join(host.runDir, name);
  await mkdir(dir, { recursive: true });
  await chmod(dir, 0o755);
  const changes = await Promise.all(Object.entries(files).map(([file, lines]) => updateFile(join(dir, file), lines)));
  const watched = isWatching ? Object.values(WATCHED) : [];
  for (const option of watched) changes.push(await emptyDirectory(join(dir, option)));
  const needsRestart = await updateFile(join(dir, 'config'), [
    ...COMMON_OPTIONS,
    ...options,
    ...Object.keys(files).map((file) => `${file}="${join(dir, file)}"`),
    ...watched.map((option) => `${option}="${join(dir, option)}"`),
  ]);
  const pid = await host.find(name);
  if (pid !== null && !needsRestart) {
    if (changes.includes(true)) process.kill(pid, 'SIGHUP');
    return;
  }
  // By default, dnsmasq changes to an unprivileged user and group.
  const user = host.canDropRoot ? [] : ['--user=root', '--group='];
  await host.start(name, {
    namespace,
    command: ['dnsmasq', `--conf-file=${join(dir, 'config')}`, ...user],
    isReady: (output) => output.includes('started, version'),
  });
};

/** Replaces a file atomically if its lines have changed. Returns true if they have. */
const updateFile = async (file: string, lines: readonly string[]): Promise<boolean> => {
  const text = `${lines.join('\n')}\n`;
  if ((await readFileIfExists(file)) === text) return false;
  await replaceFile(file, text, `${file}.new`);
  return true;
};

const replaceFile = async (file: string, text: string, temporary: string): Promise<void> => {
  await writeFile(temporary, text);
  await chmod(temporary, 0o644);
  await rename(temporary, file);
};

/** Creates a directory or deletes its files, and returns true if it had any. dnsmasq keeps watching the directory. */
const emptyDirectory = async (dir: string): Promise<boolean> => {
  await mkdir(dir, { recursive: true });
  await chmod(dir, 0o755);
  const names = await readdir(dir);
  for (const name of names) await rm(join(dir, name));
  return names.length > 0;
};
