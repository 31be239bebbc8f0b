/** Serves the files in VM backups to the replicas. See "File restore" in ../DESIGN.md. */
import { freemem } from 'node:os';
import { join } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { fileRestoreCalls } from '@quorate/core/vm-backups/file-restore-calls';
import { raceAbort } from '@quorate/kit/abort';
import { mkdir } from '@quorate/kit/isolated-fs';
import { shareNextRun } from '@quorate/kit/mutex';
import { BOOT_TEST_DIR } from '@quorate/qemu/boot-test';
import { APPLIANCE_MEMORY_BYTES, withAppliance } from '@quorate/qemu/guestfs/appliance';
import { prepareAppliance } from '@quorate/qemu/guestfs/appliance-image';
import { removeRunDirectory } from '@quorate/qemu/remove-run-directory';
import type * as z from 'zod';
import type { AgentContext } from '../../context';
import { withWriteLimit } from '../../pools/driver';
import { type BackupDeps, LOCAL_POOL_LOCATION } from '../deps';
import { serveBackup } from '../serve';
import { type Browser, createBrowser } from './browser';
import { openGuestFiles } from './guest-files';
import { createSessions } from './sessions';

type Context = Pick<AgentContext, 'dir' | 'clock' | 'closer' | 'handle' | 'serve' | 'searchPath'>;
type Deps = Pick<BackupDeps, 'qemu' | 'launcher' | 'pools' | 'repositories'>;
type SessionInput = z.output<typeof fileRestoreCalls.session.input>;
type SessionRun = {
  readonly input: SessionInput;
  readonly imageDir: string;
  /** The parent of the appliances' directories. */
  readonly runRoot: string;
  readonly use: (browser: Browser, signal: AbortSignal) => Promise<void>;
};

const NBD_SOCKET = 'backup.sock';

/** Registers `fileRestoreCalls`. Call it after `startBackupService`, which removes the appliances of a previous agent. */
export const registerFileRestore = ({ dir, clock, closer, handle, serve, searchPath }: Context, deps: Deps): void => {
  const runRoot = join(dir, BOOT_TEST_DIR);
  const sessions = createSessions(clock);
  const getImageDir = shareNextRun(() => prepareAppliance({ ...deps, searchPath, cacheDir: join(dir, 'guestfs') }));
  closer.push('file restore', sessions.endAll);
  serve(fileRestoreCalls.session, (input, callSignal) =>
    sessions.open(
      input,
      (sessionSignal, use) =>
        withWriteLimit(deps.pools.getDriver(LOCAL_POOL_LOCATION), sessionSignal, async (signal) =>
          runSession(deps, { input, use, runRoot, imageDir: await raceAbort(getImageDir(), signal) }, signal),
        ),
      callSignal,
    ),
  );
  handle(fileRestoreCalls.list, ({ session, ...page }, { signal }) => sessions.list(session, page, signal));
  serve(fileRestoreCalls.read, ({ session, path }, signal) => sessions.read(session, path, signal));
};

const runSession = async (deps: Deps, { input, imageDir, runRoot, use }: SessionRun, callerSignal: AbortSignal) => {
  const { qemu, launcher, pools } = deps;
  if (qemu === null) throw new AppError('QEMU_MISSING', { message: 'QEMU is not installed on the host' });
  if (freemem() < APPLIANCE_MEMORY_BYTES)
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `file restore requires ${formatBytes(APPLIANCE_MEMORY_BYTES)} of memory, but only ${formatBytes(freemem())} is free`,
    });
  const outage = new AbortController();
  const signal = AbortSignal.any([callerSignal, outage.signal]);
  let readFailure: { readonly error: unknown } | null = null;
  const onReadError = async (error: unknown) => {
    readFailure = { error };
    // Other files can still be read from a corrupt repository. After an outage, a new session starts without errors.
    if (!isAppError(error, 'REPOSITORY_CORRUPT')) outage.abort(error);
    return 'fail' as const;
  };
  const dir = join(runRoot, input.session);
  await mkdir(runRoot, { recursive: true, mode: 0o700 });
  await mkdir(dir, { mode: 0o711 });
  try {
    const served = { ...input, files: input.disks, socketPath: join(dir, NBD_SOCKET), onReadError };
    const server = await serveBackup(deps, served, signal);
    const disks = input.disks.map(({ name, sizeBytes, sectorFormat }) => ({
      sizeBytes,
      sectorFormat,
      source: { driver: 'nbd', server: { type: 'unix', path: NBD_SOCKET }, export: name },
    }));
    const diskNames = input.disks.map(({ name }) => name.replace(/\.raw$/, ''));
    const options = { qemu, launcher, tool: pools.tool, imageDir, id: input.session, dir, disks };
    await withAppliance(options, signal, async ({ guestfsd, stopped }) => {
      const runSignal = AbortSignal.any([signal, stopped]);
      const files = await raceAbort(
        openGuestFiles({ guestfsd, diskNames, getReadFailure: () => readFailure }),
        runSignal,
      );
      await use(createBrowser(files), runSignal);
    }).finally(server.close);
  } finally {
    await removeRunDirectory(dir);
  }
};
