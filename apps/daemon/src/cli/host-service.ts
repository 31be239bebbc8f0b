/** `quorated host-service` runs the service that manages this host. */
import { resolve } from 'node:path';
import { HOST_SERVICE_DIRS } from '@quorate/core/config/host-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { notifyUnit } from '@quorate/host/systemd';
import { readEnvironment } from '@quorate/kit/environment';
import { createLogger } from '@quorate/kit/logger';
import { Command } from 'commander';
import { startFreezeMonitor } from './freeze-monitor';
import { withInterruptSignal } from './interrupt';
import { runCommand } from './print-error';

type Options = { readonly stateDir: string; readonly runDir: string };

export const hostServiceCommand = (): Command =>
  new Command('host-service')
    .description(
      "Run the service that manages this host's operating system for the cluster's administrators. The unit quorate-host runs this command.",
    )
    .option('--state-dir <dir>', 'directory for logs and saved configurations', HOST_SERVICE_DIRS.state)
    .option('--run-dir <dir>', 'directory for the socket', HOST_SERVICE_DIRS.run)
    .addHelpText('after', '\nExample:\n  sudo quorated host-service')
    .action((options: Options) => runCommand(() => run(options)));

const run = async ({ stateDir, runDir }: Options): Promise<void> => {
  if (process.getuid?.() !== 0)
    throw new AppError('FILE_PERMISSION_DENIED', {
      message: 'the host service must run as root',
      hint: 'Run "sudo systemctl start quorate-host".',
    });
  const { runHostService } = await import('@quorate/host/service/service');
  const env = readEnvironment();
  const logger = createLogger({ level: 'info', forJournal: Boolean(env.JOURNAL_STREAM) && !process.stdout.isTTY });
  await startFreezeMonitor(env);
  const onListening = (): void => void notifyUnit(env.NOTIFY_SOCKET, { ready: true, status: 'running' });
  await withInterruptSignal((signal) =>
    runHostService({
      dmiDir: env.QUORATE_DMI_DIR,
      stateDir: resolve(stateDir),
      runDir: resolve(runDir),
      logger,
      signal,
      onListening,
    }),
  );
};
