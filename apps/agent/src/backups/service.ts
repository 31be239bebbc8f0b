/** Creates, restores and verifies VM backups on this node. The replicas decide where backups are stored. See DESIGN.md. */

import { join } from 'node:path';
import type { Progress } from '@quorate/core/nodes/link';
import { backupCalls, MAX_BOOT_TEST_OUTPUT_CHARS } from '@quorate/core/vm-backups/backup-calls';
import { mkdir, rm } from '@quorate/kit/isolated-fs';
import { createMutex } from '@quorate/kit/mutex';
import { BOOT_TEST_DIR } from '@quorate/qemu/boot-test';
import type { AgentContext, CallContext } from '../context';
import { bootTestDisks } from './boot-test-disks';
import { cloneVm } from './clone';
import { createBackup } from './create';
import { type BackupContext, type BackupDeps, LOCAL_POOL_LOCATION } from './deps';
import { registerInstantRestoreCalls } from './instant-restore';
import { restoreBackup } from './restore';
import { removeBootTests, verifyBackup } from './verify';

/** Drops repeated progress reports, because there is a report for every chunk of a disk. */
const limitProgress = ({ signal, progress }: CallContext): CallContext => {
  let last: Progress | undefined;
  return {
    signal,
    progress: (current) => {
      if (current.percent !== last?.percent || current.message !== last.message) progress(current);
      last = current;
    },
  };
};

/** Removes the boot tests that a previous agent left running, and registers the backup calls. */
export const startBackupService = async (
  { dir, handle, logger, searchPath }: Pick<AgentContext, 'dir' | 'handle' | 'logger' | 'searchPath'>,
  deps: BackupDeps,
): Promise<void> => {
  const scratch = join(dir, 'backups');
  const context: BackupContext = { ...deps, logger, searchPath, scratch, bootTestRoot: join(dir, BOOT_TEST_DIR) };
  await rm(scratch, { recursive: true, force: true });
  await mkdir(scratch, { recursive: true, mode: 0o700 });
  await removeBootTests(context);
  // An interrupted restore can leave very large files behind.
  void deps.pools
    .getDriver(LOCAL_POOL_LOCATION)
    .sweep()
    .catch((err: unknown) => logger.warn({ err }, 'failed to remove temporary files from the local pool'));
  handle(backupCalls.clone, (input, call) => cloneVm(context, input, limitProgress(call)));
  handle(backupCalls.create, (input, call) => createBackup(context, input, limitProgress(call)));
  handle(backupCalls.restore, async (input, call) => {
    await restoreBackup(context, input, limitProgress(call));
    return {};
  });
  registerInstantRestoreCalls(handle, context);
  // Boot tests run one at a time, because each uses memory that VM placement has not accounted for.
  const withBootTestLock = createMutex();
  handle(backupCalls.verify, (input, call) =>
    withBootTestLock(() => verifyBackup(context, input, limitProgress(call)), call.signal),
  );
  handle(backupCalls.bootTest, async (input, { signal }) => {
    const { outcome, message, consoleText } = await withBootTestLock(
      () => bootTestDisks(context, input, signal),
      signal,
    );
    return { outcome, message, consoleText: consoleText.slice(-MAX_BOOT_TEST_OUTPUT_CHARS) };
  });
};
