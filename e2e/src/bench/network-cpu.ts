/**
 * Measures the CPU time per GiB of overlay networks.
 *
 * An emulated guest would use far more CPU time than the network, so each guest is a namespace with a TAP device. A
 * process copies its frames to the backend, as QEMU does without vhost-net. The time includes both ends of iperf3.
 */
import { mkdir, rm } from 'node:fs/promises';
import path from 'node:path';
import { findSkipReason, type TestNamespace } from '@quorate/network/testing/namespaces';
import { ROUTER_ADDRESS, startTestNetwork, type TestNetwork } from '@quorate/network/testing/test-network';
import * as z from 'zod';
import { repoRoot } from '../harness/paths';
import { expectSuccess, runCommand } from '../harness/run-command';
import { type Benchmark, notMeasured, rowWithLimit } from './benchmark';
import { median } from './stats';

type Guest = TestNamespace & { readonly address: string; readonly mac: string };

const SECONDS = 3;
export const TICKS_PER_SECOND = 100;
/** Prints the CPU time of all processes in the PID namespace, including their finished children. */
export const PRINT_TICKS = `cat /proc/[0-9]*/stat 2>/dev/null | awk '{ sub(/.*\\) /, ""); sum += $12 + $13 + $14 + $15 } END { print sum }'`;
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
    await mkdir(dir, { recursive: true });
    const serviceFile = path.join(dir, 'service.cjs');
    await bundle(path.join(repoRoot(), 'packages/network/src/testing/service-main.ts'), serviceFile);
    const network = await startTestNetwork({ hostCount: 2, isUnencrypted: true, serviceFile });
    try {
      const client = await addOverlayGuest(network, 'client', 1);
      const local = await addOverlayGuest(network, 'local', 1);
      const remote = await addOverlayGuest(network, 'remote', 2);
      // The services carry no traffic, and their periodic checks would add noise.
      for (const index of [1, 2]) await network.host(index).killService();
      for (const server of [local, remote, network.lan])
        await server.start('iperf3 --server --forceflush', 'listening');
      const paths = [
        { label: 'VM to VM on one node', target: local.address },
        { label: 'VM to outside', target: ROUTER_ADDRESS },
        { label: 'outside to VM', target: `${ROUTER_ADDRESS} --reverse` },
        { label: 'across nodes without encryption', target: remote.address },
      ].map((entry) => ({ ...entry, samples: [] as number[] }));
      for (let round = 0; round < rounds; round += 1)
        for (const { label, target, samples } of paths) {
          samples.push(await measure(client, target));
          log(`${label}: ${samples.at(-1)?.toFixed(2)} s`);
        }
      const getSeconds = ({ address }: Guest) => median(paths.find(({ target }) => target === address)?.samples ?? []);
      const label = 'CPU time per GiB, across nodes without encryption, relative to one node';
      return [
        rowWithLimit(label, getSeconds(remote) / getSeconds(local), {
          limit: 1.6,
          note: paths.map((entry) => `${entry.label}: ${median(entry.samples).toFixed(2)} s`).join(', '),
          format: (ratio) => `${ratio.toFixed(3)} ×`,
        }),
      ];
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
