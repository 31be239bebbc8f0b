// Implements `quorate ssh` and `quorate ssh --config`, which connect the user's own OpenSSH client to VMs through the API.

import { ListVmsOutputSchema, type Vm, vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { SearchDomainSchema } from '@quorate/core/vms/vm';
import { execInteractive } from '@quorate/kit/exec-interactive';
import * as z from 'zod';
import type { QuorateClient } from '../client';
import {
  buildProxyCommand,
  getInstalledProgram,
  getRunningProgram,
  getTunnelOptions,
  getVmSshOptions,
  SSH_DOMAIN,
} from '../ssh-options';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { defineCommand, ExitStatus, printResult, validateInput } from './command';
import { MAX_PAGE_SIZE } from './paging';
import { getResource } from './resource-requests';

const logInCommand: CommandFactory = (run) =>
  defineCommand(
    'ssh',
    'Log in to a VM with your own SSH client, through the API. The exit status is that of the SSH client.',
    ['quorate ssh web1', 'quorate ssh root@web1 uptime', 'quorate ssh web1 -- -i ~/.ssh/work df -h'],
  )
    .argument('<vm>', "name of the VM, or USER@VM (default user: the VM's cloud-init user)")
    .argument('[args...]', 'options for ssh and a command to run; put "--" before the first option')
    .action(
      run(async (session, _options, [destination = '', ...args]) => {
        const separator = destination.lastIndexOf('@');
        const vm = await getResource(session, vmKind, destination.slice(separator + 1));
        const proxyCommand = await buildProxyCommand(session, getRunningProgram());
        // OpenSSH uses the first value of an option, so the default user must not precede the user's own choice.
        const options = getTunnelOptions(vm, proxyCommand).filter(([key]) => key !== 'User' || !setsUser(args));
        const sshArgs = [
          ...(separator > 0 ? ['-l', destination.slice(0, separator)] : []),
          ...options.flatMap(([key, value]) => ['-o', `${key}=${value}`]),
          `${vm.metadata.fullName}.${SSH_DOMAIN}`,
          ...args,
        ];
        const env = { ...session.env, QUORATE_TOKEN: session.options.token ?? session.env.QUORATE_TOKEN };
        const status = await execInteractive('ssh', sshArgs, { env, signal: session.signal }).catch(
          (cause: unknown) => {
            throw new AppError('UNSUPPORTED', {
              message: 'cannot run the SSH client',
              hint: 'Install OpenSSH. On Debian and Ubuntu, the package is openssh-client.',
              cause,
            });
          },
        );
        if (status !== 0) throw new ExitStatus(status);
      }),
    );

/** Matches the options that take the next argument as their value. Source: the synopsis of ssh(1). */
const OPTION_WITH_VALUE = /^-[46AaCfGgKkMNnqsTtVvXxYy]*[BbcDEeFIiJLlmOoPpQRSWw]$/;

/** Returns true if the options before the remote command select a user. */
const setsUser = ([first = '', ...rest]: readonly string[]): boolean => {
  if (!first.startsWith('-') || first === '--') return false;
  const option = OPTION_WITH_VALUE.test(first) ? `-${first.at(-1)}${rest.shift() ?? ''}` : first;
  return /^-(l|o[Uu]ser[= ])/.test(option) || setsUser(rest);
};

export const DOMAIN_OPTION = [
  '--domain <domain>',
  'suffix of the host names; use a different one for each cluster',
] as const;

const sshConfigCommand: CommandFactory = (run) =>
  defineCommand(
    '--config',
    'Print an OpenSSH configuration with which ssh, scp, rsync and Ansible reach each VM as NAME.quorate.',
    ['quorate ssh --config', 'quorate ssh --config --context staging --domain staging'],
  )
    .option(...DOMAIN_OPTION, SSH_DOMAIN)
    .action(
      run(async (session, options: { readonly domain: string }) => {
        const { domain } = validateInput(z.object({ domain: SearchDomainSchema }), options);
        const vms = await listAllVms(await session.connect());
        const command = await buildProxyCommand(session, getInstalledProgram(session));
        const hosts = [
          ...vms.map((vm) => ({
            host: `${vm.metadata.fullName}.${domain}`,
            options: Object.fromEntries(getVmSshOptions(vm)),
          })),
          { host: `*.${domain}`, options: { ProxyCommand: `${command} --domain ${domain} %h %p` } },
        ];
        if (session.options.token !== undefined && !session.isJson)
          session.terminal.err('The configuration does not contain your token. Set QUORATE_TOKEN when you run ssh.\n');
        printResult(session, { hosts }, () => [CONFIG_HEADER, ...hosts.map(formatHost)].join('\n'));
      }),
    );

const CONFIG_HEADER = `# Save this output as ~/.ssh/quorate.conf, and add "Include quorate.conf" at the top of ~/.ssh/config.
# Run "quorate ssh --config" again after you create VMs, to update their default users and host key names.
`;

const formatHost = ({ host, options }: { readonly host: string; readonly options: Record<string, string> }): string =>
  [`Host ${host}\n`, ...Object.entries(options).map(([key, value]) => `  ${key} ${value}\n`)].join('');

/** Returns the matching VMs from all pages of the list. */
export const listAllVms = async (
  client: QuorateClient,
  query: { readonly selector?: string | undefined; readonly cursor?: string } = {},
): Promise<Vm[]> => {
  const { items, nextCursor } = await client.request(ListVmsOutputSchema, (api, callOptions) =>
    api.vms.list.query({ limit: MAX_PAGE_SIZE, ...query }, callOptions),
  );
  return nextCursor === null ? items : [...items, ...(await listAllVms(client, { ...query, cursor: nextCursor }))];
};

export const sshCommand = withForms(logInCommand, [sshConfigCommand]);
