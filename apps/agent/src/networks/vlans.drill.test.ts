// Tests VLAN tags and rate limits with Debian's kernel, because the kernel of a test host may lack them. An emulated
// guest plays the node: the TAP manager runs its commands there, through the guest agent.
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { vmCalls } from '@quorate/core/compute/vm-calls';
import { FILES } from '@quorate/qemu/arguments';
import { withGuestAgent } from '@quorate/qemu/guest-agent';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { openTestNode, signal } from '../testing/test-node';
import { createTapManager } from './taps';

const IMAGE = join(import.meta.dirname, '../../../../.quorate/tools/debian-guest.qcow2');
const POLL = { timeout: 400_000, interval: 200 };
const ExitSchema = z.object({
  exited: z.boolean(),
  exitcode: z.number().optional(),
  'out-data': z.string().default(''),
  'err-data': z.string().default(''),
});

/**
 * Opens the TAP devices in its arguments as QEMU would. It sends an untagged frame and a frame with the tag 30 from the
 * first device, and prints for each other device whether a frame arrived.
 */
const PROBE = `import fcntl, os, select, struct, sys, time
def attach(name):
    fd = os.open('/dev/net/tun', os.O_RDWR)
    fcntl.ioctl(fd, 0x400454ca, struct.pack('16sH', name.encode(), 0x1002))
    return fd
sender, *others = map(attach, sys.argv[1:])
reached = set()
for _ in range(15):
    for tag in ('', '8100001e'):
        os.write(sender, bytes.fromhex('ffffffffffff525400000001' + tag + '88b5') + b'probe' * 10)
    time.sleep(0.2)
    for fd in others:
        while select.select([fd], [], [], 0)[0]:
            if b'probe' in os.read(fd, 9999): reached.add(fd)
print(*('yes' if fd in reached else 'no' for fd in others))`;

/** Boots the guest, and returns a function that runs a program in it. */
const bootGuest = async () => {
  const node = await openTestNode();
  const vm = node.createVm({ hardwareVersion: 2, memoryBytes: 2 ** 29 });
  execFileSync(installedQemu?.img ?? '', ['convert', '-O', 'qcow2', IMAGE, vm.disk]);
  await node.call(vmCalls.start, vm);
  await expect.poll(async () => (await node.status(vm))?.guestAgent, POLL).toBeDefined();
  const ask = <S extends z.ZodType>(command: string, result: S, args: Record<string, unknown>) =>
    withGuestAgent(join(vm.dir, FILES.guestAgent), signal, (run) => run(command, result, { args, timeoutMs: 60_000 }));
  return async (path: string, arg: readonly string[], input = ''): Promise<string> => {
    const stdin = input === '' ? {} : { 'input-data': btoa(input) };
    const { pid } = await ask('guest-exec', z.object({ pid: z.number() }), {
      path,
      arg,
      ...stdin,
      'capture-output': true,
    });
    let exit = ExitSchema.parse({ exited: false });
    const hasExited = async (): Promise<boolean> => {
      exit = await ask('guest-exec-status', ExitSchema, { pid });
      return exit.exited;
    };
    await expect.poll(hasExited, POLL).toBe(true);
    if (exit.exitcode !== 0) throw new Error(`${path} failed: ${atob(exit['err-data'])}`);
    return atob(exit['out-data']);
  };
};

if (!existsSync(IMAGE)) process.stderr.write('The VLAN drill is skipped: setup could not build the Debian guest.\n');

describe.skipIf(installedQemu === null || !existsSync(IMAGE))('TAP devices on a VLAN-aware bridge', () => {
  it('reach only their own VLAN, and get their rate limits', { timeout: 900_000 }, async () => {
    const exec = await bootGuest();
    const shell = (line: string) => exec('sh', ['-ec', line]);
    const taps = createTapManager('/node', (tool, args, { input }) => exec(tool, args, input));
    await shell('ip link add br0 up type bridge vlan_filtering 1; ip link add plain up type bridge');
    const toTap = (slot: number, vlan?: number) => ({ name: taps.tapName('vm', slot), bridge: 'br0', vlan });
    const sender = { ...toTap(0, 20), rateLimitMbps: 100 };
    const others = [toTap(1, 20), toTap(2, 30), toTap(3)];
    const probe = async () =>
      (await exec('python3', ['-c', PROBE, sender.name, ...others.map(({ name }) => name)])).trim();
    const showLimits = () => shell(`tc qdisc show dev ${sender.name}; tc filter show dev ${sender.name} ingress`);

    await expect(taps.create([{ ...sender, bridge: 'plain' }], signal)).rejects.toThrow('is not VLAN-aware');
    await taps.create([sender, ...others], signal);
    expect(await probe()).toBe('yes no no');
    expect(await showLimits()).toMatch(/tbf .* rate 100Mbit[\s\S]*police .*rate 100Mbit/);

    const changed = { ...sender, vlan: 30, rateLimitMbps: 5 };
    await taps.update(changed, { vlan: true, rateLimit: true }, signal);
    expect(await probe()).toBe('no yes no');
    expect(await showLimits()).toMatch(/tbf .* rate 5Mbit[\s\S]*police .*rate 5Mbit/);

    await shell('ip link set br0 type bridge vlan_filtering 0');
    await taps.reconcile([changed, ...others], signal);
    expect(await shell('ip link show master br0')).not.toContain(sender.name);
    await shell('ip link set br0 type bridge vlan_filtering 1');
    await taps.reconcile([changed, ...others], signal);
    expect(await probe()).toBe('no yes no');

    await taps.update(toTap(0), { vlan: true, rateLimit: true }, signal);
    expect(await probe()).toBe('no no yes');
    expect(await showLimits()).not.toMatch(/tbf|police/);
  });
});
