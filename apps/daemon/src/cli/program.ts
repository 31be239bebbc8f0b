/** Defines the command line of `quorated`, and implements the small commands. Larger commands have their own files. */

import { resolve } from 'node:path';
import {
  type AddressHint,
  AddressHintSchema,
  FindReplicasOutputSchema,
  type FoundReplica,
} from '@quorate/core/cluster/replica-addresses';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { QUORATE_VERSION } from '@quorate/core/version';
import { decodeSnapshotFile } from '@quorate/etcd/decode-snapshot';
import { readEnvironment } from '@quorate/kit/environment';
import { requestJson } from '@quorate/kit/http-json';
import { Command } from 'commander';
import { stringify } from 'yaml';
import { resolvePaths } from '../config/paths';
import { redactConfig } from '../config/redact-config';
import type { ReleaseOutcome } from '../main/release-virtual-ip';
import type { AgentOptions } from './agent';
import { backupPurgeCommand } from './backup-purge';
import { backupRecoverBucketCommand } from './backup-recover-bucket';
import { backupVerifyCommand } from './backup-verify';
import { caCommand } from './ca';
import { checkConfiguredPaths } from './check-paths';
import { hostServiceCommand } from './host-service';
import { initCommand } from './init';
import { withInterruptSignal } from './interrupt';
import { joinCommand } from './join';
import { type KeyOption, loadSnapshotKeys, withKeyOption } from './key-option';
import { problemToError } from './local-api';
import { networkServiceCommand } from './network-service';
import { type ConfigOptions, getConfigPath, loadConfigFromOptions, withConfigOptions } from './options';
import { parseAndRun, runCommand } from './print-error';
import { recoverCommand } from './recover';
import { recoveryKitCommand } from './recovery-kit';
import { restoreCommand } from './restore';
import { withRestoreSubcommands } from './restore-undo';
import { readSpareBytesForCommand } from './spare-bytes';
import { uninstallCommand } from './uninstall';
import { userCommand } from './user';

export const createProgram = (): Command => {
  const program = new Command('quorated')
    .description(
      'Run and administer a Quorate replica or node on this host. Quorate is a self-hosted, highly available control plane for VMs and background jobs.',
    )
    .version(QUORATE_VERSION, '-V, --version')
    // `restore` and its subcommands have options with the same names, so options must be positional.
    .enablePositionalOptions()
    .addHelpText(
      'after',
      `
Examples:
  quorated serve                 # start this replica with /etc/quorate/quorate.yaml
  quorated config check          # validate the configuration
  quorated init --user ada       # set up the first host of a new cluster
  quorated join --invite qri_…   # join an existing cluster`,
    );
  program.addCommand(serveCommand());
  program.addCommand(joinCommand());
  program.addCommand(agentCommand());
  program.addCommand(nodeCommand());
  program.addCommand(networkServiceCommand());
  program.addCommand(hostServiceCommand());
  program.addCommand(initCommand());
  program.addCommand(userCommand());
  program.addCommand(caCommand());
  program.addCommand(configCommand());
  program.addCommand(addressCommand());
  program.addCommand(backupCommand());
  program.addCommand(withRestoreSubcommands(restoreCommand()));
  program.addCommand(recoverCommand());
  program.addCommand(recoveryKitCommand());
  program.addCommand(installRecommendedCommand());
  program.addCommand(installerCommand());
  program.addCommand(uninstallCommand());
  program
    .command('version')
    .description('Print the version.')
    .action(() => {
      process.stdout.write(`quorated ${QUORATE_VERSION}\n`);
    });
  return program;
};

/** Loads the daemon's code on demand. Evaluating it would double the run time of the other commands. */
const loadDaemon = (): Promise<typeof import('./serve')> => import('./serve');

const serveCommand = (): Command =>
  withConfigOptions(
    new Command('serve').description(
      'Run this replica in the foreground. SIGTERM starts a graceful shutdown, and a second SIGTERM exits immediately.',
    ),
  ).action((options: ConfigOptions) => runCommand(async () => (await loadDaemon()).serve(options)));

const agentCommand = (): Command =>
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

const nodeCommand = (): Command =>
  new Command('node')
    .description('Configure this host as a node that runs VMs.')
    .addCommand(
      new Command('enable')
        .description(
          'Enable this host to run VMs. Installs QEMU and the network programs, enables the network service, sets node.enabled, restarts the replica when it is safe, and waits until the node is ready.',
        )
        .option('--config <file>', 'configuration file (default: $QUORATE_CONFIG or /etc/quorate/quorate.yaml)')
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

const installRecommendedCommand = (): Command =>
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

const installerCommand = (): Command =>
  new Command('installer')
    .description('Install Debian and Quorate on the disks of this host. Only the installer image runs this command.')
    .option('--unattended', 'read the settings from the answer file instead of asking for them')
    .addHelpText('after', '\nExample:\n  quorated installer')
    .action((options: { unattended?: boolean }) =>
      runCommand(async () => (await import('./installer')).runInstaller(options)),
    );

const backupCommand = (): Command =>
  new Command('backup')
    .description('Verify and decode cluster backup files on this host, recover a bucket, and purge deleted backups.')
    .addCommand(backupVerifyCommand())
    .addCommand(backupDecodeCommand())
    .addCommand(backupRecoverBucketCommand())
    .addCommand(backupPurgeCommand());

/** Runs the command in `args`. Never throws. */
export const runProgram = (args: readonly string[]): Promise<void> => parseAndRun(createProgram(), args);

type DecodeOptions = KeyOption & { readonly to: string; readonly json?: boolean };

/** Defines `quorated backup decode`, which converts a cluster backup to a snapshot that etcd's tools can read. */
const backupDecodeCommand = (): Command =>
  withKeyOption(
    new Command('decode')
      .description(
        'Decompress and decrypt a cluster backup into a plain etcd snapshot that etcdutl can read. Does not require a running quorated.',
      )
      .argument('<file>', 'cluster backup file to decode')
      .requiredOption('--to <file>', 'output file, created with mode 0600 (must not exist)'),
  )
    .option('--json', 'print the result as JSON')
    .addHelpText(
      'after',
      `
The output file is not encrypted. Protect it like the cluster's data, and delete it when you no longer need it.

Examples:
  quorated backup decode /var/backups/quorate/quorate-20260606T031500Z.db --to /root/plain.db
  quorated backup decode quorate-20260606T031500Z.db --key ./cluster.key --to plain.db`,
    )
    .action((file: string, options: DecodeOptions) => runCommand(() => decode(resolve(file), options)));

const decode = async (file: string, options: DecodeOptions): Promise<void> => {
  const to = resolve(options.to);
  const keys = await loadSnapshotKeys(options);
  const { sizeBytes, sha256 } = await withInterruptSignal((signal) =>
    decodeSnapshotFile({ keys, freeBytes: (dir) => readSpareBytesForCommand(options, dir) }, { file, to }, signal),
  );
  process.stdout.write(
    options.json
      ? `${JSON.stringify({ file: to, sizeBytes, sha256 })}\n`
      : `Wrote ${to} (${formatBytes(sizeBytes)}, SHA-256 ${sha256})\n`,
  );
};

const configCommand = (): Command => {
  const command = new Command('config').description('Validate or show the configuration of this replica.');
  command.addCommand(
    withConfigOptions(
      new Command('check').description(
        'Validate the configuration file, environment variables and flags. Reports the location of each error, and any paths the systemd unit cannot access.',
      ),
    )
      .option('--json', 'print the result as JSON')
      .action((options: ConfigOptions & { json?: boolean }) => runCommand(() => checkConfig(options))),
  );
  command.addCommand(
    withConfigOptions(
      new Command('show').description('Print the effective configuration, including defaults. Secrets are redacted.'),
    )
      .option('--json', 'print the result as JSON')
      .action((options: ConfigOptions & { json?: boolean }) => runCommand(() => showConfig(options))),
  );
  return command;
};

const checkConfig = async (options: ConfigOptions & { json?: boolean }): Promise<void> => {
  let file: string | null = null;
  try {
    const loaded = await loadConfigFromOptions(options);
    await checkConfiguredPaths(loaded);
    file = loaded.file;
  } catch (error) {
    if (options.json && isAppError(error)) {
      const { problems = [], dropIn = null } = error.data;
      process.stdout.write(`${JSON.stringify({ ok: false, problems, dropIn })}\n`);
    }
    throw error;
  }
  process.stdout.write(
    options.json
      ? `${JSON.stringify({ ok: true, problems: [], dropIn: null })}\n`
      : file === null
        ? `${getConfigPath(options)} does not exist; the default configuration is valid\n`
        : `${file} is valid\n`,
  );
};

const showConfig = async (options: ConfigOptions & { json?: boolean }): Promise<void> => {
  const { config } = await loadConfigFromOptions(options);
  const redacted = redactConfig(config);
  process.stdout.write(options.json ? `${JSON.stringify(redacted)}\n` : stringify(redacted));
};

/** The daemon gives up on unresponsive replicas within a few seconds. */
const SET_ADDRESSES_TIMEOUT_MS = 15_000;

/** Defines `quorated address`, which reconnects replicas after their addresses changed, and releases the virtual IP. */
const addressCommand = (): Command => {
  const command = new Command('address').description(
    'Update replica addresses after all IP addresses have changed, or release the virtual IP.',
  );
  command.addCommand(
    withConfigOptions(
      new Command('set').description(
        'Set the new addresses of other replicas on this replica. The replicas share the addresses and update the etcd member list when quorum returns.',
      ),
    )
      .argument('<name=address...>', 'replica name and its new IP address, hostname or URL')
      .option('--json', 'print the result as JSON')
      .addHelpText('after', '\nExample:\n  sudo quorated address set quorate-1=10.78.0.12 quorate-2=10.78.0.13')
      .action((assignments: string[], options: ConfigOptions & { readonly json?: boolean }) =>
        runCommand(() => setAddresses(assignments, options)),
      ),
  );
  command.addCommand(
    withConfigOptions(
      new Command('release').description(
        'Remove the virtual IP from this host after quorated has crashed, so that another replica can take it over immediately. The systemd unit runs this automatically.',
      ),
    ).action((options: ConfigOptions) => runCommand(() => releaseVirtualIp(options))),
  );
  return command;
};

const RELEASE_MESSAGES: Readonly<Record<ReleaseOutcome, string>> = {
  'was-active': 'another replica is taking it over',
  'was-not-active': 'this replica was not the active replica',
  'not-notified': 'no other replica could be notified, so failover takes up to six seconds',
};

const releaseVirtualIp = async (options: ConfigOptions): Promise<void> => {
  const { config } = await loadConfigFromOptions(options);
  const { releaseAddress } = await import('../main/release-virtual-ip');
  const outcome = await releaseAddress({
    config,
    paths: resolvePaths(config),
    searchPath: readEnvironment().PATH ?? '',
  });
  if (outcome !== null) process.stdout.write(`released the virtual IP; ${RELEASE_MESSAGES[outcome]}\n`);
};

const setAddresses = async (
  assignments: readonly string[],
  options: ConfigOptions & { readonly json?: boolean },
): Promise<void> => {
  const replicas = assignments.map(parseAddressHint);
  const socketPath = resolvePaths((await loadConfigFromOptions(options)).config).adminSocket;
  const response = await requestJson({
    method: 'POST',
    url: 'http://localhost/local/addresses',
    body: { replicas },
    socketPath,
    timeoutMs: SET_ADDRESSES_TIMEOUT_MS,
  });
  if (response.status !== 200) throw problemToError(response.json, response.status);
  const found = FindReplicasOutputSchema.parse(response.json).replicas;
  process.stdout.write(
    options.json
      ? `${JSON.stringify({ replicas: found })}\n`
      : found.map((replica) => `${formatFoundReplica(replica)}\n`).join(''),
  );
  const missing = found.filter(({ name, foundName }) => foundName !== name);
  if (missing.length > 0)
    throw new AppError('DAEMON_UNREACHABLE', {
      message: `cannot reach these replicas at the given addresses: ${missing.map(({ name }) => name).join(', ')}`,
      hint: 'Check that the addresses are correct, that quorated is running on those hosts and that the replica port (8443) is open. Then run the command again.',
    });
};

/**
 * Parses a `NAME=ADDRESS` argument.
 * @throws AppError `INVALID_INPUT`.
 */
const parseAddressHint = (text: string): AddressHint => {
  const separator = text.indexOf('=');
  const hint = AddressHintSchema.safeParse({
    name: text.slice(0, Math.max(0, separator)),
    address: text.slice(separator + 1),
  });
  if (separator > 0 && hint.success) return hint.data;
  throw new AppError('INVALID_INPUT', {
    message: `invalid argument "${text}": expected NAME=ADDRESS, such as quorate-1=10.78.0.12`,
  });
};

const formatFoundReplica = ({ name, url, foundName }: FoundReplica): string => {
  if (foundName === name) return `${name} is reachable at ${url}`;
  return foundName === null
    ? `${name} is not reachable at ${url}`
    : `the replica at ${url} is ${foundName}, not ${name}`;
};
