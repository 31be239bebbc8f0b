// Implements `quorate vm port-forward`, which carries TCP connections to a VM through the API. `quorate ssh` uses its
// `--stdio` mode as OpenSSH's ProxyCommand.

import { once } from 'node:events';
import { type AddressInfo, createServer, isIP, isIPv6, type Server, type Socket } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { createSameVmCheck, type VmConsole, VmConsoleSchema } from '@quorate/core/api/vm-console';
import { NamedVmSchema } from '@quorate/core/api/vms';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { parseFullName } from '@quorate/core/resources/names';
import { Option } from 'commander';
import type { QuorateClient } from '../client';
import { formatErrorJson, formatErrorText } from '../print-error';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { defineCommand, printResult, validateInput } from './command';
import { VM_ARGUMENT } from './vm-task';

type Mapping = { readonly localPort: number; readonly port: number };
type Options = { readonly address: string; readonly stdio?: boolean; readonly domain?: string; readonly vmId?: string };
type Target = { readonly name: string; readonly vmId: string | undefined };
type Streams = { readonly input: Readable; readonly output: Writable; readonly signal: AbortSignal };

export const portForwardCommand: CommandFactory = (run) =>
  defineCommand('port-forward', 'Forward local TCP ports to a VM through the API, until you press Ctrl-C.', [
    'quorate vm port-forward web1 8000:80',
    'quorate vm port-forward db1 5432 :9187',
  ])
    .argument(...VM_ARGUMENT)
    .argument('<ports...>', 'LOCAL:REMOTE, PORT for the same number on both sides, or :REMOTE for any free local port')
    .option('--address <ip>', 'local address to listen on; its clients need no Quorate account', '127.0.0.1')
    .option('--stdio', 'connect standard input and output to one port of the VM, instead of listening')
    .option('--domain <domain>', 'treat <vm> as a host name of "quorate ssh --config" with this suffix')
    // The ProxyCommand of `quorate ssh` and `quorate export --ansible` passes the ID of the VM that they have resolved.
    .addOption(new Option('--vm-id <id>').hideHelp())
    .action(
      run(async (session, { address, stdio, domain, vmId }: Options, [host = '', ...ports]) => {
        const { name } = validateInput(
          NamedVmSchema,
          { name: domain === undefined ? host : parseHostName(host, domain) },
          'port-forward',
        );
        const mappings = ports.map(parseMapping);
        if (!stdio) return forwardPorts(session, { name, vmId, address, mappings });
        if (ports.length > 1 || ports[0]?.includes(':'))
          throw new AppError('INVALID_INPUT', { message: '--stdio requires exactly one port number, such as 22' });
        const streams = { input: process.stdin, output: process.stdout, signal: session.signal };
        const client = await session.connect();
        const ticket = await createTicketSource(client, { name, vmId })(Number(ports[0]), session.signal);
        await runTunnel(client, ticket, streams).finally(() => process.stdin.destroy());
      }),
    );

/** Returns the VM for a host name such as `web1.quorate` or `web1.shop.quorate`. */
const parseHostName = (host: string, domain: string): string => {
  const { name, project } = parseFullName(host.slice(0, -domain.length - 1));
  // The result includes even the project `default`, so that the selected project cannot change its meaning.
  if (host.endsWith(`.${domain}`)) return `${name}.${project}`;
  throw new AppError('INVALID_INPUT', { message: `the host name ${JSON.stringify(host)} must end with .${domain}` });
};

const parseMapping = (text: string): Mapping => {
  const [, local, remote] = /^(?:(\d{0,5}):)?([1-9]\d{0,4})$/.exec(text) ?? [];
  const mapping = { localPort: Number(local ?? remote), port: Number(remote) };
  if (mapping.localPort <= 65_535 && mapping.port <= 65_535) return mapping;
  throw new AppError('INVALID_INPUT', {
    message: `${JSON.stringify(text)} is not a valid port mapping`,
    hint: 'Use LOCAL:REMOTE with ports from 1 to 65535, such as 8000:80.',
  });
};

/** Returns a function that requests a ticket for a port, and throws if another VM has taken the name. */
const createTicketSource = (client: QuorateClient, { name, vmId }: Target) => {
  const requireSameVm = createSameVmCheck(name, vmId);
  return async (port: number, signal: AbortSignal): Promise<VmConsole> =>
    requireSameVm(await client.request(VmConsoleSchema, (api) => api.vms.tunnel.mutate({ name, port }, { signal })));
};

/** Carries one TCP connection, and resolves when the connection has closed normally. */
const runTunnel = async (client: QuorateClient, ticket: VmConsole, { input, output, signal }: Streams) => {
  const guestClosed = new AbortController();
  const onBytes = async (bytes: Buffer): Promise<void> => {
    if (bytes.length > 0) return new Promise((resolve) => output.write(bytes, () => resolve()));
    // Node.js never closes standard output, so the reader sees the end only when this process exits.
    if (output === process.stdout) guestClosed.abort();
    else output.end();
  };
  try {
    await client.attachConsole(ticket, { input, onBytes, signal: AbortSignal.any([signal, guestClosed.signal]) });
  } catch (error) {
    if (!guestClosed.signal.aborted) throw error;
  }
};

/** Listens on all ports or on none. A failed connection is reported, and does not stop the command. */
const forwardPorts = async (
  session: Session,
  { name, vmId, address, mappings }: Target & { readonly address: string; readonly mappings: Mapping[] },
): Promise<void> => {
  if (isIP(address) === 0) throw new AppError('INVALID_INPUT', { message: '--address must be an IP address' });
  const client = await session.connect();
  const requestTicket = createTicketSource(client, { name, vmId });
  // Bind the name to its VM now, and report a wrong name or a missing permission before the first connection.
  for (const { port } of mappings.slice(0, 1)) await requestTicket(port, session.signal);
  const accept = async (socket: Socket, port: number): Promise<void> => {
    const failed = new AbortController();
    socket.on('error', () => failed.abort());
    const signal = AbortSignal.any([session.signal, failed.signal]);
    try {
      await runTunnel(client, await requestTicket(port, signal), { input: socket, output: socket, signal });
      socket.destroySoon();
    } catch (error) {
      if (!signal.aborted)
        session.terminal.err((session.isJson ? formatErrorJson : formatErrorText)(toAppError(error)));
      // A reset shows the client that the data may be incomplete.
      if (socket.writableEnded || socket.destroyed) socket.destroy();
      else socket.resetAndDestroy();
    }
  };
  const listeners = mappings.map((mapping) => ({
    ...mapping,
    server: createServer({ allowHalfOpen: true, noDelay: true }, (socket) => void accept(socket, mapping.port)),
  }));
  try {
    const forwards: Mapping[] = [];
    for (const { server, localPort, port } of listeners)
      forwards.push({ localPort: await listen(server, address, localPort), port });
    const host = isIPv6(address) ? `[${address}]` : address;
    const lines = forwards.map(
      ({ localPort, port }) => `Forwarding ${host}:${localPort} to port ${port} of VM ${name}.`,
    );
    printResult(session, { vm: name, address, forwards }, () => `${lines.join('\n')}\nPress Ctrl-C to stop.\n`);
    if (!session.signal.aborted) await once(session.signal, 'abort');
  } finally {
    for (const { server } of listeners) server.close();
  }
};

const listen = async (server: Server, address: string, port: number): Promise<number> => {
  await once(server.listen(port, address), 'listening').catch((cause: NodeJS.ErrnoException) => {
    throw new AppError(cause.code === 'EADDRINUSE' ? 'IN_USE' : 'INVALID_INPUT', {
      message: `cannot listen on port ${port} of ${address}`,
      hint: 'Choose another local port, or use :REMOTE for any free port. Ports below 1024 require root.',
      cause,
    });
  });
  return (server.address() as AddressInfo).port;
};
