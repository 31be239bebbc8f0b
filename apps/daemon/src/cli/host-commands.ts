/** Defines the commands that run or install the programs of this host. Each one loads its code only when it runs. */
import { readEnvironment } from '@quorate/kit/environment';
import { Command } from 'commander';
import { CONFIG_OPTION_HELP } from '../config/config-path';
import type { AgentOptions } from './agent';
import { type ConfigOptions, withConfigOptions } from './options';
import { runCommand } from './print-error';

export const serveCommand = (): Command =>
  withConfigOptions(
    new Command('serve').description(
      'Run this replica in the foreground. SIGTERM starts a graceful shutdown, and a second SIGTERM exits immediately.',
    ),
  ).action((options: ConfigOptions) => runCommand(async () => (await import('./serve')).serve(options)));

export const agentCommand = (): Command =>
  withConfigOptions(
    new Command('agent').description(
      'Run the node agent, which runs the VMs of this host. A replica starts its agent automatically. VMs keep running when the agent stops.',
    ),
  )
    .option(
      '--invite <invitation>',
      'join the cluster with the invitation from "quorate host add --vms-only", then start the systemd unit if it is installed',
    )
    .option('--name <name>', 'name of the new node, used with --invite (default: the hostname)')
    .option('--foreground', 'after joining with --invite, run in the foreground instead of starting the systemd unit')
    .addHelpText('after', '\nExample:\n  sudo quorated agent --invite qri_… --name "$(hostname)"')
    .action((options: AgentOptions) => runCommand(async () => (await import('./agent')).runAgent(options)));

export const nodeCommand = (): Command =>
  new Command('node')
    .description('Configure this host as a node that runs VMs.')
    .addCommand(
      new Command('enable')
        .description(
          'Enable this host to run VMs. Installs QEMU and the network programs, enables the network service, sets node.enabled, restarts the replica when it is safe, and waits until the node is ready.',
        )
        .option('--config <file>', CONFIG_OPTION_HELP)
        .option('--network-only', 'only install the network programs and enable the network service')
        .addHelpText(
          'after',
          '\nThe command skips the steps that are already done, so it is safe to run again.\n\nExample:\n  sudo quorated node enable',
        )
        .action((options: ConfigOptions) =>
          runCommand(async () => (await import('./node-enable')).enableNode(options)),
        ),
    )
    .addCommand(
      new Command('evacuate')
        .description(
          'Live-migrate the VMs of this host while it shuts down. Only quorate-evacuate.service runs this command.',
        )
        .option('--config <file>', 'configuration file')
        .action((options: ConfigOptions) => runCommand(async () => (await import('./agent')).evacuateHost(options))),
      { hidden: true },
    );

export const installRecommendedCommand = (): Command =>
  new Command('install-recommended')
    .description(
      'Install the packages that the Debian package recommends: certbot with its DNS plugins, and smartmontools. install.sh runs this command on a replica.',
    )
    .addHelpText('after', '\nExample:\n  sudo quorated install-recommended')
    .action(() =>
      runCommand(async () => {
        const { ensureFeaturePackages, RECOMMENDED_PACKAGES } = await import('./install-qemu');
        const write = (text: string) => process.stdout.write(text);
        // Without a package mirror, apt's retries would delay the installation by almost a minute.
        const aptArgs = ['-o', 'Acquire::Retries=0'];
        const host = { env: readEnvironment(), isRoot: process.getuid?.() === 0, aptArgs, write };
        await ensureFeaturePackages(host, RECOMMENDED_PACKAGES);
      }),
    );

export const installerCommand = (): Command =>
  new Command('installer')
    .description('Install Debian and Quorate on the disks of this host. Only the installer image runs this command.')
    .option('--unattended', 'read the settings from the answer file instead of asking for them')
    .addHelpText('after', '\nExample:\n  quorated installer')
    .action((options: { unattended?: boolean }) =>
      runCommand(async () => (await import('./installer')).runInstaller(options)),
    );
