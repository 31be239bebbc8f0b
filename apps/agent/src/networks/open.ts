/**
 * Connects the machines of this node to their networks.
 *
 * Owns: the switch of the nat networks, the taps on bridges, and a file for each machine that says which it has. Never: carries a frame itself, so that no
 * guest notices the agent's death.
 */
import { existsSync, rmSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { inNaturalOrder } from '@quorate/core/cluster/natural-order';
import { networkCalls } from '@quorate/core/compute/network-calls';
import type { VmSpec } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { createOneAtATime } from '@quorate/kit/one-at-a-time';
import type { Launcher } from '@quorate/qemu/launcher';
import { z } from 'zod';
import type { AgentHere } from '../here';
import { openFilter } from './filter';
import { createSwitchKeeper, type Forwarding, planNat, requireFreePort } from './nat';
import { SWITCH_FILES } from './switch';
import { linkSockets, prepareSwitchDir, writeForSwitch } from './switch-dir';
import { createTaps } from './taps';

type NetworksHere = Pick<AgentHere, 'clock' | 'closer' | 'dir' | 'handle' | 'logger' | 'searchPath' | 'signal'>;
type Others = {
  readonly qemuVersion?: string | undefined;
  readonly forwarding: Forwarding;
  readonly launcher: Pick<Launcher, 'helper' | 'users'>;
};

const PlugSchema = z.looseObject({ vm: z.string(), sockets: z.object({ guest: z.string(), translator: z.string() }) });
const CardsSchema = z.object({
  plugs: z.array(PlugSchema),
  taps: z.array(z.object({ name: z.string(), bridge: z.string() })),
});
type Cards = z.infer<typeof CardsSchema>;
type Counters = { readonly receivedBytes: number; readonly sentBytes: number };

/** All machines are sampled at about the same time: one look serves them. */
const COUNTED_MS = 1_000;

/** How often the agent checks whether a starting QEMU has created its sockets. */
const SOCKET_POLL_MS = 25;

/** The first whose cards listen on a socket. */
const NAT_QEMU = '7.2.0';

const requireNat = ({ nics }: VmSpec, qemuVersion = NAT_QEMU): void => {
  if (inNaturalOrder(qemuVersion, NAT_QEMU) >= 0 || nics.every(({ network }) => network.bridge !== null)) return;
  throw new AppError('NODE_UNSCHEDULABLE', {
    message: `NAT networks require QEMU ${NAT_QEMU} or newer, but this node has ${qemuVersion}; use a bridge network or another node`,
  });
};

export const openNetworks = async (here: NetworksHere, { qemuVersion, forwarding, launcher }: Others) => {
  const { clock, logger, signal } = here;
  const dir = join(here.dir, 'networks');
  prepareSwitchDir(dir);
  const cards = await openCards(join(dir, SWITCH_FILES.cards));
  const keeper = createSwitchKeeper({ clock, logger, dir }, launcher);
  const taps = createTaps(here);
  const filter = await openFilter(here, dir);
  const inTurn = createOneAtATime();
  const sweep = () => inTurn(() => taps.reconcile(cards.taps(), signal), signal);
  const warn = (err: unknown): null => {
    if (!signal.aborted) logger.warn({ err }, 'failed to reconcile the VM networks');
    return null;
  };

  const plugIn = async () => {
    // A full disk must not keep the switch from starting for the VMs that are already linked.
    await filter.refresh(signal).catch(warn);
    await (async () => linkSockets(dir, cards.plugs()))().catch(warn);
    return keeper.look(signal);
  };
  /** Stops waiting when the VM's cards are released or replaced. */
  const plugInWhenListening = async (id: string, own: Cards): Promise<void> => {
    await keeper.look(signal);
    const isListening = () =>
      own.plugs.every(({ sockets }) => Object.values(sockets).every((socket) => existsSync(socket)));
    while (cards.of(id) === own && !isListening()) await clock.sleep(SOCKET_POLL_MS, signal);
    if (cards.of(id) === own) await plugIn();
  };

  /** Also what brings back a switch that was killed, and a tap that lost its bridge. */
  const tend = () =>
    Promise.all([cards.hasPlugs() ? plugIn().catch(warn) : null, cards.taps().length > 0 ? sweep().catch(warn) : null]);
  let counted = { atMs: clock.monotonic(), all: tend() };

  here.handle(networkCalls.bridges, async (_, run) => ({ bridges: await taps.bridges(run.signal) }));
  here.handle(networkCalls.filter, async (update, run) => {
    await filter.update(update, run.signal);
    if (cards.hasPlugs()) await keeper.tell(run.signal);
    return {};
  });
  here.closer.push('unused virtual switch', async () => {
    if (!cards.hasPlugs()) await keeper.end(withTimeout(undefined, 2_000));
  });

  /** When its process is gone. */
  const release = async ({ id }: Pick<VmSpec, 'id'>): Promise<void> => {
    const had = cards.of(id);
    // The taps go first: a death in between leaves the file, by which they are known to be there.
    cards.forget(id);
    if (had?.taps.length) await sweep().catch(warn);
    await cards.remove(id);
    if (!had?.plugs.length) return;
    linkSockets(dir, cards.plugs());
    await keeper.tell(signal).catch(warn);
  };

  return {
    /** Arguments for a QEMU that runs in `dir`. Throws NODE_UNSCHEDULABLE, and then leaves nothing. */
    connect: async (spec: VmSpec, { dir: runDir }: { readonly dir: string }, until: AbortSignal) => {
      requireNat(spec, qemuVersion);
      for (const forward of spec.nics.flatMap(({ forwards }) => forwards)) await requireFreePort(forward, forwarding);
      const planned = spec.nics.map((nic, index) => {
        const device = ['-device', `virtio-net-pci,netdev=net${index},mac=${nic.mac},romfile=`];
        const { bridge } = nic.network;
        if (bridge === null)
          return {
            ...planNat(spec, nic, { index, dir: runDir, forwardAddress: forwarding.forward_address }),
            device,
            tap: null,
          };
        const name = taps.nameOf(spec.id, index);
        return {
          args: ['-netdev', `tap,id=net${index},ifname=${name},script=no,downscript=no`],
          device,
          tap: { name, bridge },
          plug: null,
        };
      });
      const own = { plugs: planned.flatMap(({ plug }) => plug ?? []), taps: planned.flatMap(({ tap }) => tap ?? []) };
      // A QEMU that was killed leaves its sockets behind.
      for (const socket of own.plugs.flatMap(({ sockets }) => Object.values(sockets))) rmSync(socket, { force: true });
      if (planned.length > 0) cards.put(spec.id, own);
      try {
        if (own.taps.length > 0) await inTurn(() => taps.make(own.taps, until), until);
      } catch (error) {
        await release(spec);
        throw error;
      }
      // Not waited for: a guest takes longer to its first frame, and says it again.
      if (own.plugs.length > 0) setImmediate(() => void plugInWhenListening(spec.id, own).catch(warn));
      return { args: planned.flatMap(({ args, device }) => [...args, ...device]) };
    },
    release,
    /** Of all its cards together. */
    counters: async ({ id }: Pick<VmSpec, 'id'>): Promise<Counters> => {
      if (clock.monotonic() - counted.atMs > COUNTED_MS) counted = { atMs: clock.monotonic(), all: tend() };
      const [ofSwitch, ofTaps] = await counted.all;
      const names = cards.of(id)?.taps.map(({ name }) => name) ?? [];
      const own = [
        ...(ofSwitch?.ports ?? []).filter(({ vm }) => vm === id),
        ...(ofTaps ?? []).filter(({ name }) => names.includes(name)),
      ];
      const sumOf = (key: keyof Counters) => own.reduce((sum, one) => sum + one[key], 0);
      return { receivedBytes: sumOf('receivedBytes'), sentBytes: sumOf('sentBytes') };
    },
  };
};

/** The cards of the machines that have a process. Not synced: after a loss of power there is neither a process nor a tap. */
const openCards = async (dir: string) => {
  const fileOf = (id: string) => join(dir, `${id}.json`);
  const known = new Map<string, Cards>();
  const read = async (id: string): Promise<void> => {
    known.set(id, CardsSchema.parse(JSON.parse((await readFileIfExists(fileOf(id))) ?? '')));
  };
  const ids = (await readdir(dir)).flatMap((name) => /^(.+)\.json$/.exec(name)?.[1] ?? []);
  await Promise.all(ids.map((id) => read(id).catch(() => rm(fileOf(id), { force: true }))));
  return {
    of: (id: string) => known.get(id),
    hasPlugs: () => [...known.values()].some(({ plugs }) => plugs.length > 0),
    plugs: () => [...known.values()].flatMap(({ plugs }) => plugs),
    taps: () => [...known.values()].flatMap(({ taps }) => taps),
    put: (id: string, cards: Cards): void => {
      writeForSwitch(fileOf(id), JSON.stringify(cards));
      known.set(id, cards);
    },
    forget: (id: string) => known.delete(id),
    remove: (id: string) => rm(fileOf(id), { force: true }),
  };
};
