// Implements `quorate network security-group`.

import { securityGroupKind } from '@quorate/core/api/security-groups';
import { AppError } from '@quorate/core/errors/app-error';
import {
  DIRECTIONS,
  type Direction,
  formatSecurityRule,
  parseSecurityRule,
  type SecurityGroupSpec,
  type SecurityRule,
} from '@quorate/core/networks/security-rules';
import { type Command, Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatGroup, formatGroups } from '../view/security-groups';
import { defineCommand, printResult } from './command';
import { withLabelOptions } from './labels';
import { defineResourceCommand } from './resource-commands';
import { createResource, editResource } from './resource-requests';

type RuleOptions = Partial<Record<Direction, readonly string[]>>;
type SpecOptions = RuleOptions & { readonly selector?: string; readonly allVms?: boolean };
/** Returns the rules of one direction after adding or deleting `rule`. `index` is its position, or -1. */
type EditRules = (rules: SecurityRule[], found: { rule: SecurityRule; text: string; index: number }) => SecurityRule[];

const collect = (value: string, before: readonly string[] = []) => [...before, value];

const defineNamedCommand = (path: string, description: string, examples: readonly string[]): Command =>
  defineCommand(
    path.replace('set --', '--'),
    description,
    examples.map((example) => `quorate network security-group ${path} ${example}`),
  ).argument('<name>', 'name of the security group');

const withRuleOptions = (command: Command, suffix = ''): Command =>
  command
    .option('--inbound <rule>', `"PROTOCOL[:PORTS] from PEER"; repeat for each rule${suffix}`, collect)
    .option('--outbound <rule>', `"PROTOCOL[:PORTS] to PEER"; repeat for each rule${suffix}`, collect);

const withSpecOptions = (command: Command): Command =>
  withRuleOptions(command, ', or use "none" or "unrestricted"')
    .option('-l, --selector <selector>', 'apply the group to the VMs whose labels match, such as app=db')
    .addOption(new Option('--all-vms', 'apply the group to all VMs').conflicts('selector'));

const rejectInput = (message: string, hint: string): never => {
  throw new AppError('INVALID_INPUT', { message, hint });
};

const parseSpecOptions = (options: SpecOptions): Partial<SecurityGroupSpec> => {
  // An unset shell variable must not select all VMs.
  if (options.selector?.trim() === '') rejectInput('the selector is empty', 'Use --all-vms to select all VMs.');
  const selector = options.allVms ? '' : options.selector;
  const spec: Partial<SecurityGroupSpec> = selector === undefined ? {} : { selector };
  for (const direction of DIRECTIONS) {
    const texts = options[direction];
    if (texts === undefined) continue;
    if (texts.join() === 'unrestricted') spec[direction] = null;
    else spec[direction] = texts.join() === 'none' ? [] : texts.map((text) => parseSecurityRule(text, direction));
  }
  return spec;
};

const updateGroup = async (session: Session, name: string, change: (spec: SecurityGroupSpec) => SecurityGroupSpec) => {
  const group = await editResource(session, { kind: securityGroupKind, name }, ({ spec }) => ({ spec: change(spec) }));
  printResult(session, group, () => formatGroup(group));
};

const createCommand: CommandFactory = (run) =>
  withSpecOptions(
    defineNamedCommand(
      'create',
      'Create a security group. A direction that you omit is not restricted. The protocol is tcp, udp, icmp, vrrp or any. The peer is any, network, proxy (load balancers, port forwards and "quorate ssh"), lb:NAME, a CIDR block or a label selector.',
      [
        "db --selector app=db --inbound 'tcp:5432 from app=web' --inbound 'tcp:22 from proxy'",
        "internal --all-vms --outbound 'any to network'",
      ],
    ),
  ).action(
    run(async (session, options: SpecOptions, [name = '']) => {
      const { selector, inbound = null, outbound = null } = parseSpecOptions(options);
      if (selector === undefined || (inbound ?? outbound) === null)
        return rejectInput(
          'a security group requires a selection of VMs and at least one restricted direction',
          'Specify --selector or --all-vms, and --inbound or --outbound. "--inbound none" allows no inbound traffic.',
        );
      const spec = { selector, inbound, outbound };
      const group = await createResource(session, securityGroupKind, { metadata: { name }, spec });
      printResult(session, group, () => formatGroup(group));
    }),
  );

const setCommand: CommandFactory = (run) =>
  withSpecOptions(
    defineNamedCommand(
      'set',
      'Change a security group. --inbound and --outbound replace all rules of their direction. Omitted options keep their values.',
      ["db --outbound 'tcp:443 to any'", 'db --outbound unrestricted'],
    ),
  ).action(
    run(async (session, options: SpecOptions, [name = '']) => {
      const changes = parseSpecOptions(options);
      if (Object.keys(changes).length === 0)
        rejectInput('no change was specified', 'Specify --selector, --all-vms, --inbound or --outbound.');
      await updateGroup(session, name, (spec) => ({ ...spec, ...changes }));
    }),
  );

const defineRuleCommand =
  (verb: string, description: string, edit: EditRules): CommandFactory =>
  (run) =>
    withRuleOptions(defineNamedCommand(`set --${verb}`, description, ["db --inbound 'icmp from network'"])).action(
      run(async (session, options: RuleOptions, [name = '']) => {
        const edits = DIRECTIONS.flatMap((direction) =>
          (options[direction] ?? []).map((text) => ({ direction, rule: parseSecurityRule(text, direction) })),
        );
        if (edits.length === 0) rejectInput('no rule was specified', 'Specify --inbound or --outbound.');
        await updateGroup(session, name, (spec) => {
          for (const { direction, rule } of edits) {
            // The first rule would deny all other traffic, which a user who adds an allow rule does not expect.
            const rules =
              spec[direction] ??
              rejectInput(
                `security group ${name} does not restrict ${direction} traffic`,
                `To allow only certain traffic, run "quorate network security-group set ${name} --${direction} RULE".`,
              );
            const text = formatSecurityRule(rule, direction);
            const index = rules.findIndex((other) => formatSecurityRule(other, direction) === text);
            spec[direction] = edit(rules, { rule, text, index });
          }
          return spec;
        });
      }),
    );

const ruleForms = [
  defineRuleCommand('add', 'Add rules to a security group.', (rules, { rule, index }) =>
    index < 0 ? [...rules, rule] : rules,
  ),
  defineRuleCommand('remove', 'Remove rules. Established connections stay open.', (rules, { text, index }) => {
    if (index >= 0) return rules.toSpliced(index, 1);
    throw new AppError('NOT_FOUND', {
      message: `the security group has no rule "${text}"`,
      hint: 'Specify the rule as "quorate network security-group show" prints it.',
    });
  }),
];

export const securityGroupCommand = defineResourceCommand(securityGroupKind, {
  description: 'Manage firewall rules for VMs.',
  formatList: (groups, { terminal }) => formatGroups(groups, terminal),
  formatDetails: formatGroup,
  show: { description: 'Show the rules of a security group and the VMs that it applies to.' },
  delete: { description: 'Delete a security group. VMs without another group accept all traffic from their network.' },
  subcommands: (derived) => [
    derived.list,
    derived.show,
    createCommand,
    withForms(withLabelOptions(securityGroupKind, setCommand), ruleForms),
    derived.delete,
  ],
});
