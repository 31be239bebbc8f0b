import {
  type AddressHint,
  AddressHintSchema,
  FindReplicasOutputSchema,
  type FoundReplica,
} from '@quorate/core/cluster/replica-addresses';
import { AppError } from '@quorate/core/errors/app-error';
import { readEnvironment } from '@quorate/kit/environment';
import { requestJson } from '@quorate/kit/http-json';
import { Command } from 'commander';
import { resolvePaths } from '../config/paths';
import type { ReleaseOutcome } from '../main/release-virtual-ip';
import { problemToError } from './local-api';
import { type ConfigOptions, loadConfigFromOptions, withConfigOptions } from './options';
import { runCommand } from './print-error';

/** The daemon gives up on unresponsive replicas within a few seconds. */
const SET_ADDRESSES_TIMEOUT_MS = 15_000;

/** Defines `quorated address`, which reconnects replicas after their addresses changed, and releases the virtual IP. */
export const addressCommand = (): Command => {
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
