/**
 * Tests VLAN tags and rate limits on a real bridge. The kernel of a test host may lack VLAN filtering, so the TAP
 * manager runs its commands inside the Debian guest, through the guest agent.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { withGuestAgent } from '@quorate/qemu/guest-agent';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import * as z from 'zod';
import { createTapManager, type Tap } from './taps';

const IMAGE = join(import.meta.dirname, '../../../../.quorate/tools/debian-guest.qcow2');
const WAIT = { timeout: 600_000, interval: 500 };
const { signal } = new AbortController();

/**
 * Arguments: the number of frames, their VLAN tag or 0, the sending TAP device, and the other devices. Broadcasts the
 * frames as a guest would, and prints how many arrived at each other device, by "DEVICE" or "DEVICE.TAG".
 */
const SEND_FRAMES = `
import collections, fcntl, json, os, struct, sys, time
TUNSETIFF, IFF_TAP_NO_PI, FORWARDING = 0x400454CA, 0x1002, "3"
count, tag, sender, *receivers = sys.argv[1:]
taps = {name: os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK) for name in [sender, *receivers]}
for name, fd in taps.items():
    fcntl.ioctl(fd, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP_NO_PI))
while any(open(f"/sys/class/net/{name}/brport/state").read().strip() != FORWARDING for name in taps):
    time.sleep(0.1)
header = bytes.fromhex("ffffffffffff 525400000001") + (struct.pack("!HH", 0x8100, int(tag)) if tag != "0" else b"")
payload = bytes.fromhex("88b5") + b"drill" * 280
arrived = collections.Counter()
for _ in range(int(count)):
    os.write(taps[sender], header + payload)
for name in receivers:
    try:
        while frame := os.read(taps[name], 2048):
            kind, vlan = struct.unpack("!HH", frame[12:16])
            if frame.endswith(payload):
                arrived[f"{name}.{vlan}" if kind == 0x8100 else name] += 1
    except BlockingIOError:
        pass
print(json.dumps(arrived))
`;

const Output = z.base64().default('');
const ExitSchema = z.object({ exited: z.literal(true), exitcode: z.number(), 'out-data': Output, 'err-data': Output });

const canRun = installedQemu !== null && existsSync(IMAGE);
if (!canRun)
  process.stderr.write('skipped: vlans.drill needs QEMU and the Debian guest that "npm run test:release" builds\n');

describe.runIf(canRun)('TAP devices on a VLAN-aware bridge', { timeout: WAIT.timeout }, () => {
  let dir: string;
  let qemu: ChildProcess;

  const runInGuest = (path: string, args: readonly string[], input = ''): Promise<string> =>
    withGuestAgent(join(dir, 'agent.sock'), signal, async (run) => {
      const request = { path, arg: args, 'capture-output': true, ...(input && { 'input-data': btoa(input) }) };
      const { pid } = await run('guest-exec', z.object({ pid: z.number() }), { args: request });
      const getExit = async () => ExitSchema.parse(await run('guest-exec-status', z.unknown(), { args: { pid } }));
      const exit = await vi.waitFor(getExit, WAIT);
      if (exit.exitcode !== 0) throw new Error(`${path} failed: ${atob(exit['err-data'])}`);
      return atob(exit['out-data']);
    });
  const taps = createTapManager('node', (tool, args, { input }) => runInGuest(tool, args, input));
  const shell = (script: string) => runInGuest('sh', ['-ec', script]);

  const red: Tap = { name: 'red', bridge: 'br0', vlan: 10 };
  const all: Tap[] = [
    red,
    { name: 'red2', bridge: 'br0', vlan: 10 },
    { name: 'blue', bridge: 'br0', vlan: 20 },
    { name: 'plain', bridge: 'br0' },
  ];
  const broadcast = async (sender: string, { tag = 0, count = 1 } = {}): Promise<Record<string, number>> => {
    const receivers = ['uplink', ...all.map(({ name }) => name)].filter((name) => name !== sender);
    return JSON.parse(await runInGuest('python3', ['-c', SEND_FRAMES, `${count}`, `${tag}`, sender, ...receivers]));
  };

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'quorate-taps-'));
    const args = [
      ...['-nodefaults', '-machine', 'q35', '-accel', 'tcg', '-m', '384', '-display', 'none', '-serial', 'null'],
      ...['-drive', `file=${IMAGE},if=virtio,snapshot=on`, '-device', 'virtio-rng', '-device', 'virtio-serial'],
      ...['-chardev', 'socket,id=agent,path=agent.sock,server=on,wait=off'],
      ...['-device', 'virtserialport,chardev=agent,name=org.qemu.guest_agent.0'],
    ];
    qemu = spawn(installedQemu?.system ?? '', args, { cwd: dir, stdio: ['ignore', 'ignore', 'inherit'] });
    await vi.waitFor(() => shell('true'), WAIT);
    await shell(`
      ip link add br0 up type bridge vlan_filtering 1
      ip tuntap add dev uplink mode tap
      ip link set uplink master br0 up
      bridge vlan add dev uplink vid 10-20`);
    await taps.create(all, signal, 0);
  }, WAIT.timeout);
  afterAll(() => {
    qemu?.kill('SIGKILL');
    rmSync(dir, { recursive: true, force: true });
  });

  it('reach only their own VLAN, and are tagged on the uplink', async () => {
    expect((await taps.bridges(signal)).details).toEqual([{ name: 'br0', mtu: 1_500, isVlanAware: true }]);
    expect(await broadcast('red')).toEqual({ red2: 1, 'uplink.10': 1 });
    expect(await broadcast('plain')).toEqual({ uplink: 1 });
    expect(await broadcast('uplink', { tag: 20 })).toEqual({ blue: 1 });
  });

  it('do not reach another VLAN with a tag that the guest has set', async () => {
    expect(await broadcast('red', { tag: 20 })).toEqual({});
    expect(await broadcast('red', { tag: 1 })).toEqual({});
  });

  it('leave their old VLAN when the tag is changed or removed', async () => {
    await taps.update({ ...red, vlan: 20 }, { link: true, rateLimit: false }, signal);
    expect(await broadcast('red')).toEqual({ blue: 1, 'uplink.20': 1 });
    await taps.update({ ...red, vlan: undefined }, { link: true, rateLimit: false }, signal);
    expect(await broadcast('red')).toEqual({ plain: 1, uplink: 1 });
    await taps.update(red, { link: true, rateLimit: false }, signal);
  });

  it('carry the VLANs of a trunk with their tags, and no others', async () => {
    const change = (tap: Partial<Tap>) => taps.update({ ...red, ...tap }, { link: true, rateLimit: false }, signal);
    await change({ trunks: '10-12,20-20' });
    expect(await broadcast('red')).toEqual({ red2: 1, 'uplink.10': 1 });
    expect(await broadcast('red', { tag: 20 })).toEqual({ blue: 1, 'uplink.20': 1 });
    expect(await broadcast('blue')).toEqual({ 'red.20': 1, 'uplink.20': 1 });
    for (const tag of [1, 13]) expect(await broadcast('red', { tag })).toEqual({});
    await change({ vlan: undefined, trunks: '1-12' });
    expect(await broadcast('red')).toEqual({ plain: 1, uplink: 1 });
    expect(await broadcast('red2')).toEqual({ 'red.10': 1, 'uplink.10': 1 });
    expect(await broadcast('red', { tag: 20 })).toEqual({});
    await change({});
  });

  it('are rejected or detached while the bridge does not filter VLANs', async () => {
    await shell('ip link set br0 type bridge vlan_filtering 0');
    await expect(taps.create([{ ...red, name: 'new' }], signal, 0)).rejects.toThrow('is not VLAN-aware');
    // Only devices with the manager's own names are reconciled.
    const managed = { ...red, name: taps.tapName('vm', 0) };
    await shell('ip link set br0 type bridge vlan_filtering 1');
    await taps.create([managed], signal, 0);
    await shell('ip link set br0 type bridge vlan_filtering 0');
    await taps.reconcile([managed], signal);
    expect(await shell('ip link show master br0')).not.toContain(managed.name);
    await shell('ip link set br0 type bridge vlan_filtering 1');
    await taps.reconcile([managed], signal);
    expect(await broadcast(managed.name)).toEqual({ red: 1, red2: 1, 'uplink.10': 1 });
  });

  it('are limited in both directions until the rate limit is removed', async () => {
    // These frames fit into a TAP device's queue, and are ten times the burst that the limit allows.
    const count = 900;
    for (const rateLimitMbps of [100, 1]) {
      await taps.update({ ...red, rateLimitMbps }, { link: false, rateLimit: true }, signal);
      const limits = await shell('tc qdisc show dev red; tc filter show dev red ingress');
      expect(limits).toMatch(new RegExp(`tbf .* rate ${rateLimitMbps}Mbit.*police .*rate ${rateLimitMbps}Mbit`, 's'));
    }
    for (const [sender, receiver] of [
      ['red', 'red2'],
      ['red2', 'red'],
    ] as const) {
      const arrived = (await broadcast(sender, { count }))[receiver];
      expect(arrived).toBeGreaterThan(0);
      expect(arrived).toBeLessThan(count);
    }
    await taps.update(red, { link: false, rateLimit: true }, signal);
    expect(await broadcast('red', { count })).toMatchObject({ red2: count });
    expect(await broadcast('red2', { count })).toMatchObject({ red: count });
  });
});
