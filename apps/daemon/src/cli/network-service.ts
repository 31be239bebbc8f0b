/** `quorated network-service` runs a node's network service. */
import { resolve } from 'node:path';
import { NETWORK_SERVICE_DIRS } from '@quorate/core/config/node-network-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { notifyUnit } from '@quorate/host/systemd';
import { readEnvironment } from '@quorate/kit/environment';
import { createLogger } from '@quorate/kit/logger';
import { Command } from 'commander';
import { startFreezeMonitor } from './freeze-monitor';
import { withInterruptSignal } from './interrupt';
import { runCommand } from './print-error';

type Options = { readonly stateDir: string; readonly runDir: string; readonly teardown?: boolean };

export const networkServiceCommand = (): Command =>
  new Command('network-service')
    .description(
      "Run the service that configures this node's overlay networks, firewall and load balancers. The networks keep working when the service stops.",
    )
    .option('--state-dir <dir>', 'directory for the WireGuard key and the desired state', NETWORK_SERVICE_DIRS.state)
    .option('--run-dir <dir>', 'directory for the socket and the generated files', NETWORK_SERVICE_DIRS.run)
    .option('--teardown', "remove the networks of a stopped service and exit (stop the node's VMs first)")
    .addHelpText('after', '\nExample:\n  sudo quorated network-service')
    .action((options: Options) => runCommand(() => run(options)));

const run = async ({ stateDir, runDir, teardown = false }: Options): Promise<void> => {
  if (process.getuid?.() !== 0)
    throw new AppError('FILE_PERMISSION_DENIED', {
      message: 'the network service must run as root',
      hint: 'Run "sudo quorated node enable" to start it as a systemd unit.',
    });
  const { removeNetworks, runNetworkService } = await import('@quorate/network/service');
  const env = readEnvironment();
  const logger = createLogger({ level: 'info', forJournal: Boolean(env.JOURNAL_STREAM) && !process.stdout.isTTY });
  const host = { runDir: resolve(runDir), searchPath: `${env.PATH ?? '/usr/bin'}:/usr/sbin:/sbin`, logger };
  if (teardown) return removeNetworks({ ...host, stateDir: resolve(stateDir) });
  await startFreezeMonitor(env);
  const onListening = (): void => void notifyUnit(env.NOTIFY_SOCKET, { ready: true, status: 'running' });
  await withInterruptSignal((signal) =>
    runNetworkService({ ...host, stateDir: resolve(stateDir), signal, onListening }),
  );
};
