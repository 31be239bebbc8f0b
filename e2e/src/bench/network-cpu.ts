/**
 * Compares the CPU time per GiB of overlay networks with that of the JavaScript switch in 0.3.2.
 *
 * An emulated guest would use far more CPU time than the network, so each guest is a namespace with a TAP device. A
 * process copies its frames to the backend, as QEMU does without vhost-net. The time includes both ends of iperf3.
 */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { ipv4ToNumber, parseCidr } from '@quorate/core/compute/network';
import { findSkipReason, type TestNamespace } from '@quorate/network/testing/namespaces';
import { ROUTER_ADDRESS, startTestNetwork, type TestNetwork } from '@quorate/network/testing/test-network';
import { z } from 'zod';
import { repoRoot } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { type Benchmark, notMeasured, rowWithLimit } from './benchmark';
import { git } from './builds';
import { median } from './stats';

type Guest = TestNamespace & { readonly address: string; readonly mac: string };

const SECONDS = 3;
const TICKS_PER_SECOND = 100;
/** Prints the CPU time of all processes in the PID namespace, including their finished children. */
const PRINT_TICKS = `cat /proc/[0-9]*/stat 2>/dev/null | awk '{ sub(/.*\\) /, ""); sum += $12 + $13 + $14 + $15 } END { print sum }'`;
/** Opens two TAP devices with the offloads of virtio-net. After a line of input, it copies frames between them. */
const COPY_FRAMES = `
import fcntl, os, struct, subprocess, sys
TUNSETIFF, TUNSETOFFLOAD, TAP_WITH_VNET_HEADER, CHECKSUM_AND_TSO = 0x400454ca, 0x400454d0, 0x5002, 7
taps = [os.open("/dev/net/tun", os.O_RDWR) for name in sys.argv[1:]]
for tap, name in zip(taps, sys.argv[1:]):
    fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name.encode(), TAP_WITH_VNET_HEADER))
    fcntl.ioctl(tap, TUNSETOFFLOAD, CHECKSUM_AND_TSO)
input("ready")
for source, target in taps, taps[::-1]:
    subprocess.Popen(["dd", "bs=128k"], stdin=source, stdout=target)
os.wait()`;
const ReportSchema = z.object({ end: z.object({ sum_received: z.object({ bytes: z.number().positive() }) }) });

export const networkCpuBenchmark: Benchmark = {
  name: 'network-cpu',
  run: async ({ dir, rounds, log }) => {
    const reason = findSkipReason();
    if (reason !== null) return [notMeasured('CPU time per GiB of network traffic', reason)];
    await rm(dir, { recursive: true, force: true });
    await mkdir(path.join(dir, 'cards'), { recursive: true });
    const serviceFile = path.join(dir, 'service.cjs');
    await bundle(path.join(repoRoot(), 'packages/network/src/testing/service-main.ts'), serviceFile);
    const network = await startTestNetwork({ hostCount: 2, isUnencrypted: true, serviceFile });
    try {
      const client = await addOverlayGuest(network, 'client', 1);
      const local = await addOverlayGuest(network, 'local', 1);
      const remote = await addOverlayGuest(network, 'remote', 2);
      // The services carry no traffic, and their periodic checks would add noise.
      for (const index of [1, 2]) await network.host(index).killService();
      const oldClient = await addSwitchGuest(network, dir, 11);
      const oldLocal = await addSwitchGuest(network, dir, 12);
      await startSwitch(network, dir);
      for (const server of [local, remote, oldLocal, network.lan])
        await server.start('iperf3 --server --forceflush', 'listening');
      const download = `${ROUTER_ADDRESS} --reverse`;
      const comparisons = [
        ['VM to VM on one node, relative to 0.3.2', 1 / 8, local.address, oldClient, oldLocal.address],
        ['VM to outside, relative to 0.3.2', 1 / 8, ROUTER_ADDRESS, oldClient, ROUTER_ADDRESS],
        ['outside to VM, relative to 0.3.2', 1 / 8, download, oldClient, download],
        ['across nodes without encryption, relative to one node', 1.6, remote.address, client, local.address],
      ] as const;
      const rows = [];
      for (const [label, limit, target, baselineClient, baselineTarget] of comparisons) {
        const samples: number[] = [];
        const baselineSamples: number[] = [];
        for (let round = 0; round < rounds; round += 1) {
          samples.push(await measure(client, target));
          baselineSamples.push(await measure(baselineClient, baselineTarget));
          log(`${label}: ${samples.at(-1)?.toFixed(2)} s and ${baselineSamples.at(-1)?.toFixed(2)} s`);
        }
        const seconds = median(samples);
        const baselineSeconds = median(baselineSamples);
        const note = `${seconds.toFixed(2)} s and ${baselineSeconds.toFixed(2)} s`;
        rows.push(
          rowWithLimit(`CPU time per GiB, ${label}`, seconds / baselineSeconds, {
            limit,
            note,
            format: (ratio) => `${ratio.toFixed(3)} ×`,
          }),
        );
      }
      return rows;
    } finally {
      await network.stop();
    }
  },
};

/** Returns the CPU seconds per GiB of one TCP stream. */
const measure = async (client: Guest, target: string): Promise<number> => {
  const output = await client.sh(`${PRINT_TICKS}; iperf3 --json --time ${SECONDS} --client ${target}; ${PRINT_TICKS}`);
  const lines = output.split('\n');
  const { bytes } = ReportSchema.parse(JSON.parse(lines.slice(1, -1).join(''))).end.sum_received;
  return (Number(lines.at(-1)) - Number(lines[0])) / TICKS_PER_SECOND / (bytes / 2 ** 30);
};

const configureGuest = ({ sh, address, mac }: Guest, mtu: number) =>
  sh(
    `ip link set eth0 address ${mac} mtu ${mtu} up; ip address add ${address}/16 dev eth0; ip route add default via 10.92.0.1`,
  );

const addOverlayGuest = async (network: TestNetwork, name: string, hostIndex: number): Promise<Guest> => {
  const guest = await network.addGuest(name, hostIndex);
  const copier = await guest.start(`ip link delete eth0; python3 -c '${COPY_FRAMES}' eth0 ${guest.port.tap}`, 'ready');
  await guest.sh(`ip link set ${guest.port.tap} netns ${network.host(hostIndex).pid}`);
  await configureGuest(guest, network.overlay.mtu);
  await network.apply();
  copier.stdin.write('\n');
  return guest;
};

/** Starts QEMU with the network backends of 0.3.2, and registers the NIC with the switch. */
const addSwitchGuest = async (network: TestNetwork, dir: string, number: number): Promise<Guest> => {
  const { cidr } = network.overlay;
  const guest = { ...(await network.lan.createChild()), address: `10.92.0.${number}`, mac: `52:54:00:00:00:${number}` };
  const sockets = { guest: `guest${number}.sock`, translator: `translator${number}.sock` };
  const netdevs = [
    'tap,id=nic,ifname=nic,script=no,downscript=no,vnet_hdr=off',
    `user,id=user,ipv6=off,net=${cidr},host=10.92.0.1,dns=10.92.0.2,dhcpstart=${guest.address}`,
    ...Object.entries(sockets).map(([id, file]) => `stream,id=${id},server=on,addr.type=unix,addr.path=${file}`),
    ...Object.entries({ nic: 0, guest: 0, translator: 1, user: 1 }).map(
      ([id, hub]) => `hubport,id=hub-${id},hubid=${hub},netdev=${id}`,
    ),
  ];
  const args = netdevs.map((netdev) => `-netdev ${netdev}`).join(' ');
  await network
    .host(1)
    .start(`cd '${dir}'; qemu-system-x86_64 -M none -nodefaults -display none -monitor stdio ${args}`, '(qemu)');
  await network.host(1).sh(`until ip link set nic netns ${guest.pid}; do sleep 0.1; done`);
  await guest.sh('ip link set nic name eth0');
  await configureGuest(guest, 1_500);
  const { base, top } = parseCidr(cidr);
  const addresses = { address: ipv4ToNumber(guest.address), base, top, gateway: base + 1, dns: base + 2 };
  const plugs = [{ vm: `${number}`, network: 'default', mac: guest.mac, sockets, ...addresses }];
  await writeFile(path.join(dir, 'cards', `${number}.json`), JSON.stringify({ plugs }));
  return guest;
};

const startSwitch = async (network: TestNetwork, dir: string): Promise<void> => {
  // This commit is version 0.3.2.
  const source = 'f1b41f70:apps/daemon/src';
  await git('-C', repoRoot(), 'archive', '--output', path.join(dir, 'source.tar'), source, 'agent/networks', 'kit');
  await network.lan.sh(`cd '${dir}'; tar --no-same-owner -xf source.tar`);
  await bundle(path.join(dir, 'agent/networks/switch-program.ts'), path.join(dir, 'switch.cjs'));
  await network.host(1).start(`cd '${dir}'; '${process.execPath}' --max-semi-space-size=2 switch.cjs`);
};

/** Bundles a TypeScript program into one CommonJS file. */
export const bundle = async (entry: string, outfile: string): Promise<void> => {
  const command = [
    path.join(repoRoot(), 'node_modules/.bin/esbuild'),
    entry,
    '--bundle',
    '--platform=node',
    `--outfile=${outfile}`,
  ];
  expectSuccess('esbuild', await runCommand(command, { env: process.env }));
};
