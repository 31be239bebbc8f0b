/** Copies base images between this node and the object store, so that the images survive the loss of all nodes. */

import { constants } from 'node:fs';
import { AppError } from '@quorate/core/errors/app-error';
import { imageBackupCalls } from '@quorate/core/vm-backups/image-backup-calls';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { getEncrypted, putEncrypted } from '@quorate/host/encrypted-object';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { hashStream } from '@quorate/kit/hash-file';
import { chmod, open, stat, writeFile } from '@quorate/kit/isolated-fs';
import type { DiskTool } from '@quorate/qemu/disk-tool';
import type { AgentContext } from '../context';
import type { PoolDriver } from './driver';
import { openRemoteObject } from './remote-object';
import { findStandaloneProblem } from './streams';

type Deps = {
  readonly getDriver: (pool: PoolLocation) => PoolDriver;
  readonly tool: DiskTool;
};

/** Registers the calls that upload and download the backup of a base image. */
export const registerImageBackups = (
  { channels, handle }: Pick<AgentContext, 'channels' | 'handle'>,
  { getDriver, tool }: Deps,
): void => {
  handle(imageBackupCalls.upload, async ({ volume, channel, secret, sha256 }, { signal }) => {
    const store = openRemoteObject(() => channels.connect(channel, signal));
    const upload = async (path: string): Promise<void> => {
      if (sha256 !== undefined && (await hashStream(readFile(path, signal))) !== sha256)
        throw new AppError('FILE_CORRUPT', { message: `volume ${volume.name} does not match its SHA-256 checksum` });
      const stream = { content: readFile(path, signal), sizeBytes: (await stat(path)).size };
      // The trusted host limits the rate, and the replica has passed the external gate.
      const options = { pace: async () => undefined, signal: signal as ExternalPass };
      await putEncrypted(store, { key: volume.name, secret: Buffer.from(secret, 'hex'), ...stream }, options);
    };
    await getDriver(volume.pool).withFile(volume, upload, signal);
    return {};
  });

  handle(imageBackupCalls.download, async ({ volume, channel, secret, sizeBytes }, { signal }) => {
    const store = openRemoteObject(() => channels.connect(channel, signal));
    const object = { key: volume.name, secret: Buffer.from(secret, 'hex') };
    const download = async (path: string): Promise<void> => {
      await writeFile(path, getEncrypted(store, object, signal), { flush: true });
      const problem = volume.format === 'raw' ? null : await findStandaloneProblem(tool, path, signal);
      if (problem !== null) throw new AppError('IMAGE_INVALID', { message: `${volume.name} ${problem}` });
      await chmod(path, 0o400);
    };
    const driver = getDriver(volume.pool);
    await driver.create(volume.name, download, sizeBytes);
    return {};
  });
};

/** Links are not followed, because another host may be able to write to the pool. */
async function* readFile(path: string, signal: AbortSignal): AsyncGenerator<Buffer> {
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW);
  for await (const chunk of file.createReadStream({ highWaterMark: 2 ** 20 })) {
    signal.throwIfAborted();
    yield chunk;
  }
}
