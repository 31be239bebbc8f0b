// Tests `quorate host device` and `quorate host device`, against the daemon's admin socket with fake services.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { expect, it, onTestFinished } from 'vitest';
import { runCommand } from './testing/run-command';

const connect = async () => {
  const directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  const services = fakeServices();
  const local = { restart: () => undefined, state: () => ({}) as never };
  const socket = await createAdminSocket({ services: () => services, local, logger: silentLogger });
  onTestFinished(() => socket.close({ graceMs: 100 }).then(() => rm(directory, { recursive: true })));
  await socket.listen(path.join(directory, 's'));
  return async (command: string): Promise<string> => {
    const { out, err } = await runCommand(['--socket', path.join(directory, 's'), ...command.split(' ')]);
    return out + err;
  };
};

it("names hardware with the IDs that its host reports, and shows the name in the host's list", async () => {
  const run = await connect();
  expect(await run('host device create gpu --map n1=01:00 --grant default')).toContain(
    '0000:01:00 (10de:2204), available',
  );
  expect(await run('host device create stick --map n1=10C4:EA60')).toContain('any port (10c4:ea60)');
  expect(await run('host device set gpu --map n1=01:00 --map n2=0000:01:00.0')).toMatch(/On n1 .*\nOn n2 /);
  expect(await run('host device set gpu --grant lab')).toContain('default, lab');
  await run('host device set gpu --revoke default');
  expect(await run('host device list')).toMatch(/gpu +pci +n1,n2 +2\/2 +lab/);
  const hardware = await run('host show --devices n1');
  expect(hardware).toMatch(/0000:01:00\.1 +10de:1aef +9 .* gpu +available/);
  expect(hardware).toContain('unavailable: has the disk /dev/sda');
});

it('explains why hardware cannot be named', async () => {
  const run = await connect();
  expect(await run('host device create a --map n1=00:17.0')).toContain('DEVICE_UNUSABLE');
  expect(await run('host device create a --map n1=09:00.0')).toContain('has no PCI device 0000:09:00.0');
  expect(await run('host device create a --map n1=01:00 --map n1=1-2')).toContain('cannot combine PCI and USB');
  expect(await run('host device create a --map gpu')).toContain('must be NODE=HARDWARE');
});
