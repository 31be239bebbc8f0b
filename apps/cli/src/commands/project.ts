// Implements `quorate project`.

import {
  ALLOW_ALL,
  CreateProjectInputSchema,
  ListProjectsOutputSchema,
  NamedProjectSchema,
  ProjectSchema,
  type ProjectSpec,
  ProjectSpecSchema,
  SavedProjectSchema,
  UNRESTRICTED_PROJECT_SPEC,
  UpdateProjectInputSchema,
} from '@quorate/core/api/projects';
import { AppError } from '@quorate/core/errors/app-error';
import type { Labels } from '@quorate/core/resources/metadata';
import type { Command } from 'commander';
import type { Session } from '../session';
import { formatProject, formatProjects } from '../view/projects';
import {
  type CommandFactory,
  defineCommand,
  defineCommandGroup,
  parseWholeNumber,
  printResult,
  validateInput,
} from './command';
import { defineDeleteCommand, defineListCommand } from './declared-commands';
import { parseLabelChange, SELECTOR_OPTION } from './labels';
import { projectGrantCommand, projectMembersCommand, projectRevokeCommand, projectUseCommand } from './project-access';
import { parseSize, printWarnings } from './vm-task';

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
type ProjectOptions = Partial<Record<(typeof TEXT_OPTIONS)[number], string>> & { readonly label?: readonly string[] };

const defineNamedCommand = (verb: string, description: string, examples: readonly string[] = ['shop']): Command =>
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
    .option('--disk <size>', 'maximum size of all disks and private images, such as 500G, or "unlimited"')
    .option('--pools <names>', 'allowed storage pools, such as local,nas, or "all" or "none"')
    .option('--bridges <names>', 'allowed bridge networks, such as office,dmz, or "all" or "none"')
    .option('--vlans <ranges>', 'VLAN tags that a NIC may set, such as 10,100-199, or "all" or "none"')
    .option('--ports <ranges>', 'node ports that may be published, such as 443,22000-22099, or "all" or "none"')
    .option('--backup-retention-days <n>', 'days for which only an administrator can delete a new VM backup')
    .option(
      '--label <key=value>',
      'label of the project, or KEY- to remove a label; can be repeated',
      (value: string, before: readonly string[] = []) => [...before, value],
    )
    .option('--description <text>', 'description of the project');

const parseList = (text: string | undefined, all: string): string[] | undefined => {
  if (text === 'all') return [all];
  return text === 'none' ? [] : text?.split(',').map((entry) => entry.trim());
};

/** Returns the fields of a request. What the options do not mention keeps its current value. */
const applyOptions = ({ spec, labels }: { spec: ProjectSpec; labels: Labels }, options: ProjectOptions) => {
  const parseLimit = (option: 'vms' | 'cpus' | 'memory' | 'disk', current: number | null): number | null => {
    const text = options[option];
    if (text === undefined) return current;
    if (text === 'unlimited') return null;
    const isSize = (option === 'memory' || option === 'disk') && text !== '0';
    return (isSize ? parseSize : parseWholeNumber)(`--${option}`, text);
  };
  const { backupRetentionDays = String(spec.backupRetentionDays) } = options;
  const changedLabels = new Map(Object.entries(labels));
  for (const [key, value] of (options.label ?? []).map(parseLabelChange))
    if (value === null) changedLabels.delete(key);
    else changedLabels.set(key, value);
  return {
    labels: Object.fromEntries(changedLabels),
    description: options.description,
    spec: {
      quota: {
        vms: parseLimit('vms', spec.quota.vms),
        cpus: parseLimit('cpus', spec.quota.cpus),
        memoryBytes: parseLimit('memory', spec.quota.memoryBytes),
        diskBytes: parseLimit('disk', spec.quota.diskBytes),
      },
      pools: parseList(options.pools, ALLOW_ALL) ?? spec.pools,
      bridges: parseList(options.bridges, ALLOW_ALL) ?? spec.bridges,
      vlans: parseList(options.vlans, UNRESTRICTED_PROJECT_SPEC.vlans)?.join() ?? spec.vlans,
      publishedPorts: parseList(options.ports, UNRESTRICTED_PROJECT_SPEC.publishedPorts)?.join() ?? spec.publishedPorts,
      backupRetentionDays: parseWholeNumber('--backup-retention-days', backupRetentionDays),
    },
  };
};

const getProject = async (session: Session, name: string) => {
  const input = validateInput(NamedProjectSchema, { name }, 'project');
  return (await session.connect()).request(ProjectSchema, (api, callOptions) =>
    api.projects.get.query(input, callOptions),
  );
};

const listCommand = defineListCommand({
  description: 'List projects with their quota usage.',
  examples: ['quorate project list'],
  options: [SELECTOR_OPTION],
  output: ListProjectsOutputSchema,
  call: (api, { selector }, callOptions) => api.projects.list.query({ selector }, callOptions),
  format: ({ projects }, { terminal }) => formatProjects(projects, terminal),
});

const showCommand: CommandFactory = (run) =>
  defineNamedCommand('show', 'Show the limits and the quota usage of a project.').action(
    run(async (session, _options, [name = '']) => {
      const project = await getProject(session, name);
      printResult(session, project, () => formatProject(project));
    }),
  );

const createCommand: CommandFactory = (run) =>
  withProjectOptions(
    defineNamedCommand(
      'create',
      'Create a project. By default, it has no quota, and may use the pool "local" but no bridges and no node ports. Requires the admin role.',
      ['shop', 'shop --vms 10 --cpus 20 --memory 64G --disk 500G --ports 22000-22099'],
    ),
  ).action(
    run(async (session, options: ProjectOptions, [name = '']) => {
      const request = { name, ...applyOptions({ spec: ProjectSpecSchema.parse({}), labels: {} }, options) };
      const input = validateInput(CreateProjectInputSchema, request, 'project create');
      const project = await (await session.connect()).request(SavedProjectSchema, (api, callOptions) =>
        api.projects.create.mutate(input, callOptions),
      );
      printWarnings(session, project);
      printResult(session, project, () => formatProject(project));
    }),
  );

const setCommand: CommandFactory = (run) =>
  withProjectOptions(
    defineNamedCommand(
      'set',
      'Change a project. A list replaces the current list. Existing resources keep what they use. Requires the admin role.',
      ['shop --memory 128G --vms unlimited', 'shop --pools local,nas --bridges office'],
    ),
  ).action(
    run(async (session, options: ProjectOptions, [name = '']) => {
      if (options.label === undefined && TEXT_OPTIONS.every((option) => options[option] === undefined))
        throw new AppError('INVALID_INPUT', {
          message: 'no change was specified',
          hint: 'Run "quorate project set --help" to list the settings that you can change.',
        });
      const current = await getProject(session, name);
      const request = { name, resourceVersion: current.resourceVersion, ...applyOptions(current, options) };
      const input = validateInput(UpdateProjectInputSchema, request, 'project set');
      const project = await (await session.connect()).request(SavedProjectSchema, (api, callOptions) =>
        api.projects.update.mutate(input, callOptions),
      );
      printWarnings(session, project);
      printResult(session, project, () => formatProject(project));
    }),
  );

const deleteCommand = defineDeleteCommand({
  description: 'Delete an empty project, and revoke all roles in it. Requires the admin role.',
  examples: ['quorate project delete shop'],
  argument: ['<name>', 'name of the project'],
  nameSchema: NamedProjectSchema,
  confirmation: ({ name }) => ({ operation: `deleting project ${name}`, action: 'delete this project' }),
  output: NamedProjectSchema,
  call: (api, { name }, callOptions) => api.projects.delete.mutate({ name }, callOptions),
  format: (_response, _session, { name }) => `Deleted project ${name}.\n`,
});

/** The `quorate project` command group. */
export const projectCommand = defineCommandGroup('project', 'Manage projects, their quotas and their members.', [
  listCommand,
  showCommand,
  createCommand,
  setCommand,
  deleteCommand,
  projectUseCommand,
  projectMembersCommand,
  projectGrantCommand,
  projectRevokeCommand,
]);
