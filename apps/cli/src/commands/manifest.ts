// Implements `quorate apply`, `quorate diff` and `quorate delete`. Each command first asks a replica for a plan.

import {
  MANIFEST_BODY_MAX_BYTES,
  MAX_DOCUMENTS,
  type ManifestDocument,
  ManifestPlanSchema,
  type ManifestProblem,
  type PlanManifestInput,
  PlanManifestInputSchema,
  type PlannedResource,
} from '@quorate/core/api/manifests';
import { AppError } from '@quorate/core/errors/app-error';
import { toFullName } from '@quorate/core/resources/names';
import { parseDurationMs } from '@quorate/core/text/duration';
import type { Command } from 'commander';
import { z } from 'zod';
import { createTooLargeError, readManifestFiles, readSecrets } from '../manifests/files';
import { type ParsedDocument, parseManifests } from '../manifests/parse';
import { ManifestError, type Problem } from '../manifests/problems';
import type { Session } from '../session';
import { count } from '../view/format';
import { countActions, formatPlan, formatRestartNotice } from '../view/manifests';
import { type CommandFactory, confirm, defineCommand, ExitStatus, printResult, validateInput } from './command';
import { exportDocuments } from './manifest-export';
import { type ApplyResult, runRounds, toInitialState } from './manifest-rounds';
import { YES_OPTION } from './vm-task';

type PlanOptions = Partial<Omit<PlanManifestInput, 'documents'>> & {
  readonly filename: readonly string[];
  readonly secretFile?: readonly string[];
};
type ApplyOptions = PlanOptions & { readonly wait?: boolean; readonly timeout: string; readonly yes?: boolean };

const MAX_TIMEOUT_MS = 7 * 86_400_000;
const DocumentProjectSchema = z.object({ metadata: z.object({ project: z.string() }) });

const defineFileCommand = (name: string, description: string, examples: readonly string[]): Command =>
  defineCommand(name, description, examples).requiredOption(
    '-f, --filename <path...>',
    'manifest files, directories (read recursively), or - for standard input',
  );

const withPlanOptions = (command: Command): Command =>
  command
    .option('--set <name>', 'name of this set of manifests, which each new resource records')
    .option('--prune', 'delete the resources that the set created and that the manifests no longer contain')
    .option('--secret-file <name=file...>', 'file with the value of "!secret NAME" (default: $QUORATE_SECRET_NAME)');

const withRunOptions = (command: Command): Command =>
  command
    .option('--wait', 'wait until all changes have finished')
    .option('--timeout <duration>', 'stop requesting changes and waiting for them after this time', '30m')
    .option(...YES_OPTION);

export const applyCommand: CommandFactory = (run) =>
  withRunOptions(
    withPlanOptions(
      defineFileCommand('apply', 'Create and update resources from YAML manifests.', [
        'quorate apply -f shop.yaml --wait',
        'quorate apply -f manifests/ --set shop --prune',
        'quorate apply -f alerts.yaml --secret-file WEBHOOK_URL=webhook.txt',
      ]),
    ),
  )
    .option('--allow-data-loss', 'allow changes that destroy VMs, disks, images or backups')
    .action(run(applyManifests));

export const diffCommand: CommandFactory = (run) =>
  withPlanOptions(
    defineFileCommand('diff', 'Show what "quorate apply" would change. Exit with status 1 if there are changes.', [
      'quorate diff -f shop.yaml',
      'quorate diff -f manifests/ --set shop --prune -o json',
    ]),
  ).action(
    run(async (session, options: PlanOptions) => {
      const { plan } = await planManifests(session, { ...options, allowDataLoss: true });
      printResult(session, plan, () => formatPlan(plan.resources, session.terminal));
      if (plan.resources.some(isChanged)) throw new ExitStatus(1);
    }),
  );

/** The `quorate delete` command. As with `quorate vm delete`, the confirmation is the consent to lose data. */
export const deleteCommand: CommandFactory = (run) =>
  withRunOptions(
    defineFileCommand('delete', 'Delete the resources in YAML manifests, including the disks of VMs.', [
      'quorate delete -f shop.yaml',
      'quorate delete -f manifests/ --yes --wait',
    ]),
  ).action(
    run((session, options: ApplyOptions) =>
      applyManifests(session, { ...options, mode: 'delete', allowDataLoss: true }),
    ),
  );

const toKey = ({ kind, name }: Pick<PlannedResource, 'kind' | 'name'>): string => `${kind}/${name}`;
const isChanged = ({ action }: PlannedResource): boolean => action !== 'none';
const isDestructive = ({ action, destroysData }: PlannedResource): boolean =>
  destroysData || action === 'delete' || action === 'replace';
/** Every export of a VM has this field, so an older export can remove the protection unintentionally. */
const removesProtection = ({ changes }: PlannedResource): boolean =>
  changes.some(({ path, from }) => path.join('.') === 'spec.deletionProtection' && from === true);

const readDocuments = async (session: Session, { filename, secretFile = [], mode }: PlanOptions) => {
  const secrets = await readSecrets(session, secretFile);
  // A deletion uses only the kind and the metadata of each document, so it requires no secrets.
  const findSecret = (name: string) => (mode === 'delete' ? '(unused)' : secrets.get(name));
  const documents = parseManifests(await readManifestFiles(session, filename), findSecret);
  if (documents.length > 0 && documents.length <= MAX_DOCUMENTS) return documents;
  throw new AppError('INVALID_INPUT', {
    message: `the manifests contain ${documents.length} documents`,
    hint: `Specify files that together contain 1 to ${MAX_DOCUMENTS} documents.`,
  });
};

/** A user who passes `--project staging` does not expect an export of production to change or delete production. */
const rejectOtherProjects = (documents: readonly ParsedDocument[], selected: string): void => {
  const problems = documents.flatMap(({ value, locate }): Problem[] => {
    const project = DocumentProjectSchema.safeParse(value).data?.metadata.project ?? selected;
    if (project === selected) return [];
    const message = `must match --project ${selected}, but is ${project}`;
    return [{ code: 'INVALID_INPUT', message, ...locate(['metadata', 'project']) }];
  });
  if (problems.length > 0)
    throw new ManifestError(problems, {
      message: 'the manifests name a different project than --project, so nothing was changed',
      hint: `To use project ${selected}, remove metadata.project. To use the projects in the manifests, omit --project.`,
    });
};

/** Reads the manifests and returns their plan. Throws `ManifestError` if the plan has problems. */
const planManifests = async (session: Session, options: PlanOptions) => {
  const { mode = 'apply', set, prune = false, allowDataLoss = false } = options;
  if (prune && set === undefined)
    throw new AppError('INVALID_INPUT', {
      message: '--prune requires --set',
      hint: 'Add --set NAME with the name that you used when you created the resources.',
    });
  const documents = await readDocuments(session, options);
  if (session.options.project !== undefined) rejectOtherProjects(documents, session.options.project);
  const input = { documents: documents.map(({ value }) => value), mode, set, prune, allowDataLoss };
  validateInput(PlanManifestInputSchema, input);
  if (Buffer.byteLength(JSON.stringify(input)) > MANIFEST_BODY_MAX_BYTES)
    throw createTooLargeError(MANIFEST_BODY_MAX_BYTES);
  const locate = ({ document, ...problem }: ManifestProblem): Problem => ({
    ...problem,
    ...documents[document ?? -1]?.locate(problem.path),
  });
  const client = await session.connect();
  const plan = await client.request(ManifestPlanSchema, (api, { signal }) =>
    api.manifests.plan.mutate(input, { signal }),
  );
  const isValid = plan.problems.every(({ code }) => code === 'DATA_LOSS_NOT_ALLOWED');
  if (set !== undefined && isValid) {
    await rejectPruneOfWholeSet(session, set, plan.resources);
    rejectPruneOfWholeProject(set, plan.resources);
  }
  if (plan.problems.length > 0) throw new ManifestError(plan.problems.map(locate));
  return { client, input, plan, locate };
};

/** Manifests that have no resource in common with a set almost always mean a wrong file or a wrong `--set`. */
const rejectPruneOfWholeSet = async (session: Session, set: string, resources: readonly PlannedResource[]) => {
  const kept = new Set(resources.filter(({ action }) => action !== 'delete').map(toKey));
  if (kept.size === resources.length) return;
  const isKept = ({ kind, metadata: { name, project } }: ManifestDocument) =>
    kept.has(toKey({ kind, name: project === undefined ? name : toFullName(name, project, kind.toLowerCase()) }));
  if ((await exportDocuments(session, { set })).some(isKept)) return;
  throw new AppError('INVALID_INPUT', {
    message: `the manifests contain no resource of the set ${set}, so --prune would delete the whole set`,
    hint: 'Check the files and the name of the set. If both are correct, apply the manifests once without --prune.',
  });
};

const findProject = ({ kind, name, project }: PlannedResource): string | null => (kind === 'Project' ? name : project);

/** Several projects can have a set with the same name, and the selected project may not be that of the manifests. */
const rejectPruneOfWholeProject = (set: string, resources: readonly PlannedResource[]): void => {
  const kept = new Set(resources.filter(({ action }) => action !== 'delete' && action !== 'create').map(findProject));
  const pruned = resources.filter(({ action }) => action === 'delete').map(findProject);
  const project = pruned.find((name) => name !== null && !kept.has(name));
  if (project === undefined) return;
  throw new AppError('INVALID_INPUT', {
    message: `the manifests contain no existing resource of project ${project}, so --prune would delete the whole set ${set} in that project`,
    hint: 'Check the files and the selected project. To delete the last resources of a set, use "quorate delete -f".',
  });
};

const applyManifests = async (session: Session, options: ApplyOptions): Promise<void> => {
  const { wait = false } = options;
  const timeoutMs = parseDurationMs(options.timeout);
  if (!timeoutMs || timeoutMs > MAX_TIMEOUT_MS)
    throw new AppError('INVALID_INPUT', {
      message: `invalid --timeout ${JSON.stringify(options.timeout)}`,
      hint: 'Use a whole number and a unit, such as 30s or 5m. The maximum is 7d.',
    });
  const { client, input, plan, locate } = await planManifests(session, options);
  const planned = plan.resources;
  if (!session.isJson) session.terminal.out(formatPlan(planned, session.terminal));
  if (!session.isJson && input.mode === 'delete' && !planned.some(isChanged))
    session.terminal.err(
      'Found nothing to delete. If the resources are in another project, select it with --project.\n',
    );
  if (!options.yes) await confirmChanges(session, planned, options);
  const confirmed = planned.filter(isDestructive).map(toKey);
  const result: ApplyResult =
    wait || planned.some(isChanged)
      ? await runRounds(session, client, { input: { ...input, confirmed }, planned, wait, timeoutMs })
      : { state: 'done', problems: [], resources: planned.map(toInitialState) };
  printResult(session, result, () => formatResult(result));
  if (result.state === 'failed' || result.state === 'rejected')
    throw new ManifestError(result.problems.map(locate), {
      message: 'not all changes were applied',
      hint: 'The other changes are not undone. Correct the listed problems, and run the command again to continue.',
    });
};

/** Asks before destructive changes, and before a VM loses its deletion protection. Throws `CONFIRMATION_REQUIRED`. */
const confirmChanges = async (
  session: Session,
  planned: readonly PlannedResource[],
  { filename, set }: PlanOptions,
) => {
  // Standard input cannot answer a prompt after it has supplied a manifest.
  const terminal = { ...session.terminal, isInteractive: session.terminal.isInteractive && !filename.includes('-') };
  const ask = (resources: readonly PlannedResource[], words: Record<'expected' | 'operation' | 'action', string>) => {
    if (session.isJson && terminal.isInteractive) terminal.err(formatPlan(resources, terminal));
    return confirm({ ...session, terminal }, { ...words, pastParticiple: 'changed' });
  };
  const unprotected = planned.filter(removesProtection);
  if (unprotected.length > 0) {
    const protection = `the deletion protection of ${count(unprotected.length, 'VM')}`;
    await ask(unprotected, { expected: 'yes', operation: `removing ${protection}`, action: `remove ${protection}` });
  }
  const destructive = planned.filter(isDestructive);
  if (destructive.length > 0) {
    const changes = count(destructive.length, 'destructive change');
    await ask(destructive, { expected: set ?? 'delete', operation: `applying ${changes}`, action: `apply ${changes}` });
  }
};

const formatResult = ({ state, resources }: ApplyResult): string => {
  if (state === 'failed' || state === 'rejected' || !resources.some(isChanged)) return '';
  const summary =
    state === 'done'
      ? `Done: ${countActions(resources, 'done')}.`
      : 'All changes are requested. To follow the unfinished changes, run the command again with --wait.';
  return `${summary}\n${formatRestartNotice(resources)}`;
};
