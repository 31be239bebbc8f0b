import {
  ConnectionExplanationSchema,
  ExplainConnectionInputSchema,
} from '@quorate/core/networks/connection-explanation';
import { Option } from 'commander';
import type { CommandFactory } from '../usage/command-factory';
import { formatExplanation } from '../view/security-groups';
import { defineCommand, printResult, validateInput } from './command';

type ExplainOptions = { readonly protocol?: 'tcp' | 'udp' | 'icmp'; readonly network?: string };

export const networkExplainCommand: CommandFactory = (run) =>
  defineCommand('explain', 'Show whether a connection is allowed, and by which rule. No packets are sent.', [
    'quorate network explain web1 db1:5432',
    'quorate network explain @proxy web1:22',
    'quorate network explain web1 192.0.2.10 --protocol icmp',
  ])
    .argument('<from>', 'VM, IP address, or @proxy for load balancers, port forwards and "quorate ssh"')
    .argument('<to:port>', 'VM, load balancer or IP address, with the port; put an IPv6 address in brackets')
    .addOption(new Option('--protocol <protocol>', 'protocol (default: tcp)').choices(['tcp', 'udp', 'icmp']))
    .option('--network <name>', 'network to use if a VM has several NICs')
    .action(
      run(async (session, { protocol, network }: ExplainOptions, [from = '', destination = '']) => {
        const [, bracketed, plain, port] = /^(?:\[(.+)\]|([^:]+))(?::(\d+))?$/.exec(destination) ?? [];
        const request = {
          from,
          to: bracketed ?? plain ?? destination,
          protocol,
          network,
          port: port ? Number(port) : undefined,
        };
        const input = validateInput(ExplainConnectionInputSchema, request, 'network explain');
        const result = await (await session.connect()).request(ConnectionExplanationSchema, (api, callOptions) =>
          api.securityGroups.explain.query(input, callOptions),
        );
        printResult(session, result, () => formatExplanation(result));
      }),
    );
