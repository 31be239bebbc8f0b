// Tests two nodes that write the same TPM volume in a directory pool.
import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { VmSpec, Volume } from '@quorate/core/vms/vm';
import { newTpmArchive, readTpmArchive, writeTpmArchive } from '@quorate/qemu/firmware/tpm-archive';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { expect, it, onTestFinished } from 'vitest';
import { createPoolService } from '../pools/service';
import { linkInMemory } from '../testing/link-in-memory';
import type { FirmwareDeps } from './deps';
import { createTpms } from './tpm';

it.skipIf(installedQemu === null).for(['start', 'write', 'rename'])(
  'keeps newer TPM state if a save is delayed before its %s',
  async (delayedStep) => {
    const { context, close } = linkInMemory();
    onTestFinished(close);
    const { dir, searchPath, signal } = context;
    const pools = createPoolService(context);
    const path = join(dir, 'nas');
    mkdirSync(path, { recursive: true });
    const volume: Volume = { pool: { name: 'nas', type: 'dir', path }, name: 'tpm.qcow2', format: 'qcow2' };
    const tools = { img: installedQemu?.img ?? '', scratch: dir, signal };
    await pools.getDriver(volume.pool).mark();
    await pools.create(volume, (file) => writeTpmArchive(tools, file, newTpmArchive(null)));
    const deps = {
      launcher: detachedLauncher(searchPath),
      searchPath,
      getTools: () => tools,
      getPath: pools.getPath,
      getDriver: pools.getDriver,
      createVolume: pools.create,
    };
    const save = (state: string, replaceVolume: FirmwareDeps['replaceVolume']) =>
      createTpms({ ...deps, replaceVolume }).edit({ spec: {} as VmSpec, dir }, volume, () =>
        newTpmArchive(btoa(state)),
      );
    const reach = async (step: string) => step === delayedStep && save('new', pools.replace);

    const delayed = save('old', async (_, fill) => {
      await reach('start');
      await pools.replace(volume, async (file) => {
        await reach('write');
        await fill(file);
        await reach('rename');
      });
    });
    await expect(delayed).rejects.toThrow();
    expect((await readTpmArchive(tools, pools.locate(volume))).state).toBe(btoa('new'));
    expect(readdirSync(path)).toEqual(['.quorate-pool', volume.name]);
  },
);
