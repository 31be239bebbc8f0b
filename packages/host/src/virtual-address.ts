/**
 * Puts an address on an interface of this host so that it goes by itself, whatever becomes of this process: it has a lifetime that the kernel enforces.
 *
 * `ip address replace` makes an address anew that has gone. So a renewal that comes late, from a process that was frozen after the cluster had agreed, would bring it
 * back beside its new holder. Against that a guard is set on loopback *before* the cluster is asked, with a lifetime of its own; the renewal deletes it first, in the
 * same batch, and a batch ends at its first failure. The kernel removes never early, and late by up to a second: see the room's DESIGN.md for why `GONE_WITHIN_SECONDS` counts that once.
 */
import { createHash, randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { readFile } from 'node:fs/promises';
import { networkInterfaces } from 'node:os';
import { addressOf, numberOf } from '@quorate/core/compute/network';
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';

const GUARD_SECONDS = 1;
export const LIFETIME_SECONDS = 2;
export const GONE_WITHIN_SECONDS = GUARD_SECONDS + LIFETIME_SECONDS + 1;
const IP_MS = 2_000;
/** Each is asked for three times, a second apart. */
const ANNOUNCED_TO = 3;
/** Longer than a polite move takes. */
const TURN_AWAY_SECONDS = 1;
const NFT_MS = 200;

/** What moves the address. All of it throws UNSUPPORTED with why this host cannot. */
export type AddressHands = {
  /** Before the cluster is asked. */
  readonly arm: () => Promise<void>;
  /** After it has agreed. `isNew`: it was not here. False: that came too late, and nothing was done. */
  readonly hold: (isNew: boolean) => Promise<boolean>;
  /** Before it is handed on: new connections are refused for a moment, also once it has gone. Where this host cannot do that, nothing happens. */
  readonly turnAway: () => Promise<void>;
  /** That it is not here is no error. */
  readonly drop: () => Promise<void>;
  /** What keeps clients from following it although it can be held; null: nothing. */
  readonly doubt: () => Promise<string | null>;
};

type Place = { readonly addresses: readonly string[]; readonly device: string; readonly searchPath: string };

/** `name` tells the guards of replicas on one host apart. */
export const createKernelHands = ({ addresses, device, searchPath }: Place, name: string): AddressHands => {
  const [high, low] = createHash('sha256').update(name).digest();
  const guard = `127.113.${high}.${low}/32 dev lo`;
  // Alone in its network: a wider prefix could take the address of the host along when it ends.
  const placed = (address: string): string => `${address}/${isV6(address) ? 128 : 32} dev ${device}`;
  // Without a home, nft would keep a history in the working directory.
  const env = { PATH: `${searchPath}:/usr/sbin:/sbin`, LC_ALL: 'C', HOME: '/dev/null' };
  const ip = (lines: readonly string[], ...options: string[]) =>
    exec('ip', [...options, '-batch', '-'], { input: `${lines.join('\n')}\n`, env, timeoutMs: IP_MS });
  const v4 = addresses.find((one) => !isV6(one));
  const twin = v4 === undefined ? [] : [`${v4}/31 dev ${device}`];
  const isHere = (): boolean =>
    addresses.every((one) => networkInterfaces()[device]?.some(({ address }) => address === one));
  let turningAway = new AbortController();
  const ownOn = () => (networkInterfaces()[device] ?? []).filter(({ address }) => !addresses.includes(address));
  return {
    arm: async () => {
      if (ownOn().length === 0) throw cannot(`interface ${device} is down or has no IP address`);
      const { code, stderr } = await ip([
        `address replace ${guard} valid_lft ${GUARD_SECONDS} preferred_lft ${GUARD_SECONDS}`,
      ]);
      if (code !== 0) throw refused(stderr);
    },
    hold: async (isNew) => {
      // IPv6 as deprecated: else the host would make its own connections from it.
      const renewals = addresses.map(
        (one) =>
          `address replace ${placed(one)} valid_lft ${LIFETIME_SECONDS} preferred_lft ${isV6(one) ? 0 : LIFETIME_SECONDS}`,
      );
      turningAway.abort();
      const targets =
        isNew && v4 !== undefined ? neighboursOf(ownOn().find(({ family }) => family === 'IPv4')?.cidr ?? null) : [];
      const flushes = targets.map((target) => `neighbour flush to ${target} dev ${device}`);
      const asks = isNew ? twin.flatMap((one) => askForItself(one, `${v4} dev ${device}`)) : [];
      const { code, stderr } = await ip([`address delete ${guard}`, ...renewals, ...flushes, ...asks]);
      if (code !== 0 && /Command failed -:1$/m.test(stderr)) return false;
      // An older "ip" cannot ask: then the datagrams alone tell.
      if (code !== 0 && !(asks.length > 0 && isHere())) throw refused(stderr);
      if (v4 !== undefined && targets.length > 0) announce(v4, targets);
      return true;
    },
    turnAway: () =>
      new Promise((resolve) => {
        turningAway = new AbortController();
        const input = `${refusals(`inet quorate_${high}_${low}`, { addresses, device })}\nlist tables\n`;
        const held = {
          input,
          keepsInputOpen: true,
          env,
          signal: turningAway.signal,
          timeoutMs: 1_000 * TURN_AWAY_SECONDS,
        };
        const goOn = (): void => resolve();
        exec('nft', ['--interactive'], { ...held, onOutput: goOn }).then(goOn, goOn);
        setTimeout(goOn, NFT_MS).unref();
      }),
    drop: async () => {
      const { stderr } = await ip(
        [guard, ...twin, ...addresses.map(placed)].map((one) => `address delete ${one}`),
        '-force',
      );
      if (stderr.includes('not permitted')) throw refused(stderr);
    },
    doubt: async () => {
      const isOn = async (setting: string) =>
        (await readFile(`/proc/sys/net/ipv6/conf/${setting}/ndisc_notify`, 'utf8').catch(() => '1')).trim() !== '0';
      if (!addresses.some(isV6) || (await isOn(device)) || (await isOn('all'))) return null;
      return `other hosts would not be notified when the IPv6 virtual IP fails over, because net.ipv6.conf.${device}.ndisc_notify is 0`;
    },
  };
};

const isV6 = (address: string): boolean => address.includes(':');
const cannot = (message: string): AppError => new AppError('UNSUPPORTED', { message });
const refused = (stderr: string): AppError =>
  cannot(
    `"ip address" failed: ${stderr.split('\n')[0]}${stderr.includes('not permitted') ? '; the daemon needs CAP_NET_ADMIN' : ''}`,
  );

/**
 * A host drops in silence what comes for an address that it does not have, and a client sends its first packet again only after a second. So the firewall answers with a reset.
 * Nothing of it stays: the table goes with the process that made it, and what is in its sets goes by itself should that be frozen.
 */
const refusals = (table: string, { addresses, device }: Omit<Place, 'searchPath'>): string =>
  [
    `add table ${table} { flags owner; }`,
    `add chain ${table} moving { type filter hook prerouting priority 0; }`,
    ...addresses.flatMap((address) => {
      const [family, type] = isV6(address) ? ['ip6', 'ipv6_addr'] : ['ip', 'ipv4_addr'];
      return [
        `add set ${table} of_${family} { type ${type}; timeout ${TURN_AWAY_SECONDS}s; elements = { ${address} }; }`,
        `add rule ${table} moving iifname "${device}" meta pkttype host ${family} daddr @of_${family} tcp flags & (syn | ack) == syn reject with tcp reset`,
      ];
    }),
  ].join('; ');

/**
 * A gratuitous ARP without CAP_NET_RAW: the kernel is made to look for the address as for a neighbour. It asks in the name of the first address whose network holds what it looks for,
 * and those of link scope come first: so for that moment the address is there a second time, as `twin`.
 */
const askForItself = (twin: string, neighbour: string): string[] => [
  `address replace ${twin} scope link noprefixroute valid_lft 1 preferred_lft 1`,
  `neighbour flush to ${neighbour}`,
  `neighbour replace ${neighbour} use`,
  `neighbour delete ${neighbour}`,
  `address delete ${twin}`,
];

/** Some addresses of this network, other ones each time. */
const neighboursOf = (cidr: string | null): string[] => {
  const [address = '', prefix = '32'] = cidr?.split('/') ?? [];
  const size = 2 ** (32 - Number(prefix));
  if (size < 4) return [];
  const own = numberOf(address);
  const numbers = Array.from({ length: ANNOUNCED_TO }, () => own - (own % size) + randomInt(1, size - 1));
  return numbers.map(addressOf);
};

/**
 * For who missed the gratuitous ARP. A datagram from the address to a neighbour that is not known has the kernel ask everybody for that one in the name of the address, and
 * whoever knows the address notes where it is now (RFC 826, "Packet Reception"); Linux not within a second of its last change to that entry. Port 9 discards.
 */
const announce = (from: string, targets: readonly string[]): void => {
  const socket = createSocket('udp4').on('error', () => undefined);
  socket.bind(0, from, () => {
    for (const target of targets) socket.send('quorate', 9, target, () => undefined);
  });
  socket.unref();
  setTimeout(() => socket.close(), 1_000 * LIFETIME_SECONDS).unref();
};
