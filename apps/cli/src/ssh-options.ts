// Builds the OpenSSH options that connect to a VM through the API. See ssh_config(5).

import { existsSync } from 'node:fs';
import { delimiter, isAbsolute, join, resolve } from 'node:path';
import type { Vm } from '@quorate/core/api/vms';
import { chooseDestination } from './context/connection';
import type { Session } from './session';
import { shellQuote } from './view/browse';

/** The domain of VM names in OpenSSH's configuration. It is never resolved. */
export const SSH_DOMAIN = 'quorate';

/** Returns the command line that starts this program again. */
export const getRunningProgram = (): readonly string[] => [process.execPath, process.argv[1] ?? ''];

/** Prefers `quorate` on the PATH, because the path of the running program can change with an upgrade. */
export const getInstalledProgram = ({ env }: Session): readonly string[] => {
  const candidates = (env.PATH ?? '').split(delimiter).map((directory) => join(directory, 'quorate'));
  const installed = candidates.find((file) => isAbsolute(file) && existsSync(file));
  return installed === undefined ? getRunningProgram() : [installed];
};

/**
 * Returns a ProxyCommand for the session's cluster, without the VM and the port. The command works in any directory and
 * after the user has switched to another context. It never contains a token.
 */
export const buildProxyCommand = async (session: Session, program: readonly string[]): Promise<string> => {
  const { options, env } = session;
  const contexts = await session.contexts.read();
  const { context, targets } = await chooseDestination({ ...session, contexts }, options);
  const socket = targets.find((target) => target.kind === 'socket');
  const flags = socket
    ? { socket: resolve(socket.path) }
    : {
        context: Object.keys(contexts.contexts).find((name) => contexts.contexts[name] === context),
        endpoint: options.endpoint ?? env.QUORATE_ENDPOINTS ?? env.QUORATE_ENDPOINT,
        'token-file': options.tokenFile && resolve(options.tokenFile),
        'ca-file': options.caFile && resolve(options.caFile),
        'ca-fingerprint': options.caFile ? undefined : (options.caFingerprint ?? env.QUORATE_CA_FINGERPRINT),
      };
  const args = Object.entries(flags).flatMap(([flag, value]) => (value ? [`--${flag}`, value] : []));
  const command = [...program, ...args].map(shellQuote).join(' ').replaceAll('%', '%%');
  return `${command} vm port-forward --stdio`;
};

/**
 * Returns the options of one VM. OpenSSH stores the host key under the VM's ID, so a new VM with the name of a deleted
 * VM causes no warning. Values that could inject another option are omitted, because a node can report a VM's spec.
 */
export const getVmSshOptions = ({ metadata, spec }: Pick<Vm, 'metadata' | 'spec'>): [string, string][] =>
  Object.entries({ HostKeyAlias: `quorate-${metadata.id}`, User: spec.cloudInit?.user ?? '' }).filter(([, value]) =>
    /^\w[\w.-]*$/.test(value),
  );

/** Returns all options for a connection to one VM. `proxyCommand` is the result of `buildProxyCommand`. */
export const getTunnelOptions = ({ metadata, spec }: Vm, proxyCommand: string): [string, string][] => [
  ...getVmSshOptions({ metadata, spec }),
  // ControlMaster shares connections by host name, and another cluster can have a VM with the same name.
  ['HostName', `${metadata.fullName}.${SSH_DOMAIN}-${metadata.id.slice(-8)}`],
  // The name includes even the project `default`, so that the selected project cannot change its meaning.
  [
    'ProxyCommand',
    `${proxyCommand} ${shellQuote(`${metadata.name}.${metadata.project}`)} %p --vm-id ${shellQuote(metadata.id)}`,
  ],
];
