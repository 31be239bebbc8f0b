// Implements `quorate project`.

import { projectKind } from '@quorate/core/api/projects';
import { AppError } from '@quorate/core/errors/app-error';
import { BUDGET_NAMES, BUDGETS, type BudgetOverrides } from '@quorate/core/projects/budgets';
import { ALLOW_ALL, type ProjectSpec, UNRESTRICTED_PROJECT_SPEC } from '@quorate/core/projects/project';
import { toSize } from '@quorate/core/resources/size';
import type { Command } from 'commander';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatProject, formatProjectDetails, formatProjects } from '../view/projects';
import { defineCommand, parseWholeNumber, printResult } from './command';
import { applyLabelChanges, LABEL_CHANGE_OPTION } from './labels';
import { projectGrantCommand, projectMembersCommand, projectRevokeCommand, projectUseCommand } from './project-access';
import { defineResourceCommand } from './resource-commands';
import { createResource, editResource } from './resource-requests';
import { parseSize } from './vm-task';

const TEXT_OPTIONS = [
  'vms',
  'cpus',
  'memory',
  'disk',
  'pools',
  'bridges',
  'vlans',
  'ports',
  'backupRetentionDays',
  'description',
] as const;
type ProjectOptions = Partial<Record<(typeof TEXT_OPTIONS)[number], string>> & {
  readonly label?: readonly string[];
  readonly budget?: readonly string[];
};

const defineNamedCommand = (verb: string, description: string, examples: readonly string[]): Command =>
  defineCommand(
    verb,
    description,
    examples.map((example) => `quorate project ${verb} ${example}`),
  ).argument('<name>', 'name of the project');

const withProjectOptions = (command: Command): Command =>
  command
    .option('--vms <n>', 'maximum number of VMs, or "unlimited"')
    .option('--cpus <n>', 'maximum number of vCPUs of all VMs, or "unlimited"')
    .option('--memory <size>', 'maximum memory of all VMs, such as 64G, or "unlimited"')
    .option('--disk <size>', 'maximum size of all disks, snapshots and private images, such as 500G, or "unlimited"')
    .option('--pools <names>', 'allowed storage pools, such as local,nas, or "all" or "none"')
    .option('--bridges <names>', 'allowed bridge networks, such as office,dmz, or "all" or "none"')
    .option('--vlans <ranges>', 'VLAN tags that a NIC may set, such as 10,100-199, or "all" or "none"')
    .option('--ports <ranges>', 'node ports that may be published, such as 443,22000-22099, or "all" or "none"')
    .option('--backup-retention-days <n>', 'days for which only an administrator can delete a new VM backup')
    .option(
      '--budget <name=limit>',
      'budget to change, such as resourcesPerKind=100, recordBytes=32M or vms=default; can be repeated',
      (value: string, before: readonly string[] = []) => [...before, value],
    )
    .option(...LABEL_CHANGE_OPTION)
    .option('--description <text>', 'description of the project');

const parseList = (text: string | undefined, all: string): string[] | undefined => {
  if (text === 'all') return [all];
  return text === 'none' ? [] : text?.split(',').map((entry) => entry.trim());
};

const parseSizeLimit = (option: string, text: string): string => toSize(text === '0' ? 0 : parseSize(option, text));

/** Applies changes of the form `NAME=LIMIT` or `NAME=default`. */
const applyBudgetChanges = (budgets: BudgetOverrides, changes: readonly string[] = []): BudgetOverrides => {
  const merged = new Map<string, unknown>(Object.entries(budgets));
  for (const change of changes) {
    const budget = BUDGET_NAMES.find((name) => change.startsWith(`${name}=`));
    if (budget === undefined)
      throw new AppError('INVALID_INPUT', {
        message: `invalid --budget ${JSON.stringify(change)}`,
        hint: `Use NAME=LIMIT or NAME=default. The names are ${BUDGET_NAMES.join(', ')}.`,
      });
    const text = change.slice(budget.length + 1);
    const parse = BUDGETS[budget].unit === 'bytes' ? parseSizeLimit : parseWholeNumber;
    if (text === 'default') merged.delete(budget);
    else merged.set(budget, parse(`--budget ${budget}`, text));
  }
  return Object.fromEntries(merged);
};

/** What the options do not mention keeps its current value. */
const applyOptions = (spec: ProjectSpec, options: ProjectOptions): ProjectSpec => {
  const parseLimit = <Field extends keyof ProjectSpec['quota']>(
    field: Field,
    parse: (option: string, text: string) => ProjectSpec['quota'][Field],
  ) => {
    const text = options[field];
    if (text === undefined) return spec.quota[field];
    return text === 'unlimited' ? null : parse(`--${field}`, text);
  };
  const { backupRetentionDays = String(spec.backupRetentionDays) } = options;
  return {
    quota: {
      vms: parseLimit('vms', parseWholeNumber),
      cpus: parseLimit('cpus', parseWholeNumber),
      memory: parseLimit('memory', parseSizeLimit),
      disk: parseLimit('disk', parseSizeLimit),
    },
    budgets: applyBudgetChanges(spec.budgets, options.budget),
    pools: parseList(options.pools, ALLOW_ALL) ?? spec.pools,
    bridges: parseList(options.bridges, ALLOW_ALL) ?? spec.bridges,
    vlans: parseList(options.vlans, UNRESTRICTED_PROJECT_SPEC.vlans)?.join() ?? spec.vlans,
    publishedPorts: parseList(options.ports, UNRESTRICTED_PROJECT_SPEC.publishedPorts)?.join() ?? spec.publishedPorts,
    backupRetentionDays: parseWholeNumber('--backup-retention-days', backupRetentionDays),
  };
};

const createCommand: CommandFactory = (run) =>
  withProjectOptions(
    defineNamedCommand(
      'create',
      'Create a project. By default, it has no quota, and may use the pool "local" but no bridges and no node ports. Requires the admin role.',
      ['shop', 'shop --vms 10 --cpus 20 --memory 64G --disk 500G --ports 22000-22099'],
    ),
  ).action(
    run(async (session, options: ProjectOptions, [name = '']) => {
      const project = await createResource(session, projectKind, {
        metadata: { name, labels: applyLabelChanges({}, options.label), description: options.description },
        spec: applyOptions(projectKind.spec.parse({}), options),
      });
      printResult(session, project, () => formatProject(project));
    }),
  );

const setCommand: CommandFactory = (run) =>
  withProjectOptions(
    defineNamedCommand(
      'set',
      'Change a project. A list replaces the current list. Existing resources keep what they use. Requires the admin role.',
      [
        'shop --memory 128G --vms unlimited',
        'shop --pools local,nas --bridges office',
        'shop --budget resourcesPerKind=50',
      ],
    ),
  ).action(
    run(async (session, options: ProjectOptions, [name = '']) => {
      if (
        (options.label ?? options.budget) === undefined &&
        TEXT_OPTIONS.every((option) => options[option] === undefined)
      )
        throw new AppError('INVALID_INPUT', {
          message: 'no change was specified',
          hint: 'Run "quorate project set --help" to list the settings that you can change.',
        });
      const project = await editResource(session, { kind: projectKind, name }, ({ metadata, spec }) => ({
        metadata: { labels: applyLabelChanges(metadata.labels, options.label), description: options.description },
        spec: applyOptions(spec, options),
      }));
      printResult(session, project, () => (options.budget ? formatProjectDetails : formatProject)(project));
    }),
  );

export const projectCommand = defineResourceCommand(projectKind, {
  description: 'Manage projects, their quotas and their members.',
  requiresAdmin: true,
  formatList: (projects, { terminal }) => formatProjects(projects, terminal),
  formatDetails: formatProjectDetails,
  list: { description: 'List projects with their quota usage.' },
  show: { description: 'Show the quota, the budgets and the usage of a project.' },
  delete: { description: 'Delete an empty project, and revoke all roles in it. Requires the admin role.' },
  subcommands: (derived) => [
    ...Object.values({
      ...derived,
      show: withForms(derived.show, [projectMembersCommand]),
      create: createCommand,
      set: setCommand,
    }),
    projectUseCommand,
    projectGrantCommand,
    projectRevokeCommand,
  ],
});
