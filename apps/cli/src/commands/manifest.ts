// Implements `quorate apply`, `quorate apply --diff` and `quorate delete`. Each command first asks a replica for a plan.

import {
  MANIFEST_BODY_MAX_BYTES,
  MAX_DOCUMENTS,
  type ManifestPlan,
  ManifestPlanSchema,
  type ManifestProblem,
  type PlanManifestInput,
  PlanManifestInputSchema,
} from '@quorate/core/api/manifests';
import { toConsequencesError } from '@quorate/core/consequences/confirmation';
import { AppError } from '@quorate/core/errors/app-error';
import { getDocumentProject, locateProblem, type ParsedDocument, type Problem } from '@quorate/core/manifests/parse';
import {
  countActions,
  findPruneProblem,
  isChanged,
  isDestructive,
  isSamePlan,
  toInitialState,
  toResourceKey,
} from '@quorate/core/manifests/plan-review';
import { parseDurationMs } from '@quorate/core/text/duration';
import type { Command } from 'commander';
import { createTooLargeError, readManifestFiles, readSecrets } from '../manifests/files';
import { parseManifests } from '../manifests/parse';
import { ManifestError } from '../manifests/problems';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { count } from '../view/format';
import { formatPlan, formatRestartNotice } from '../view/manifests';
import { confirm, defineCommand, ExitStatus, printResult, validateInput } from './command';
import { exportDocuments } from './manifest-export';
import { type ApplyResult, runRounds } from './manifest-rounds';
import { YES_OPTION } from './vm-task';

type PlanOptions = Partial<Omit<PlanManifestInput, 'documents'>> & {
  readonly filename: readonly string[];
  readonly secretFile?: readonly string[];
};
type ApplyOptions = PlanOptions & { readonly wait?: boolean; readonly timeout: string; readonly yes?: boolean };

const MAX_TIMEOUT_MS = 7 * 86_400_000;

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

const applyFilesCommand: CommandFactory = (run) =>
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

const diffCommand: CommandFactory = (run) =>
  withPlanOptions(
    defineFileCommand('--diff', 'Show what "quorate apply" would change. Exit with status 1 if there are changes.', [
      'quorate apply --diff -f shop.yaml',
      'quorate apply --diff -f manifests/ --set shop --prune -o json',
    ]),
  ).action(
    run(async (session, options: PlanOptions) => {
      const { plan } = await planManifests(session, { ...options, allowDataLoss: true });
      printResult(session, plan, () => formatPlan(plan, session.terminal));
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
  const problems = documents.flatMap((document): Problem[] => {
    const project = getDocumentProject(document) ?? selected;
    if (project === selected) return [];
    const message = `must match --project ${selected}, but is ${project}`;
    return [{ code: 'INVALID_INPUT', message, ...document.locate(['metadata', 'project']) }];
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
  const locate = (problem: ManifestProblem) => locateProblem(documents, problem);
  const client = await session.connect();
  const requestPlan = (signal = session.signal) =>
    client.request(ManifestPlanSchema, (api) => api.manifests.plan.mutate(input, { signal }));
  const plan = await requestPlan();
  const isValid = plan.problems.every(({ code }) => code === 'DATA_LOSS_NOT_ALLOWED');
  if (set !== undefined && isValid) {
    const problem = await findPruneProblem(set, plan.resources, () => exportDocuments(session, { set }));
    if (problem !== null) throw new AppError('INVALID_INPUT', problem);
  }
  if (plan.problems.length > 0) throw new ManifestError(plan.problems.map(locate));
  return { client, input, plan, requestPlan, locate };
};

const applyManifests = async (session: Session, options: ApplyOptions): Promise<void> => {
  const { wait = false } = options;
  const timeoutMs = parseDurationMs(options.timeout);
  if (!timeoutMs || timeoutMs > MAX_TIMEOUT_MS)
    throw new AppError('INVALID_INPUT', {
      message: `invalid --timeout ${JSON.stringify(options.timeout)}`,
      hint: 'Use a whole number and a unit, such as 30s or 5m. The maximum is 7d.',
    });
  const { client, input, plan, requestPlan, locate } = await planManifests(session, options);
  const planned = plan.resources;
  if (!session.isJson) session.terminal.out(formatPlan(plan, session.terminal));
  if (!session.isJson && input.mode === 'delete' && !planned.some(isChanged))
    session.terminal.err(
      'Found nothing to delete. If the resources are in another project, select it with --project.\n',
    );
  if (!options.yes && needsConfirmation(plan)) {
    await confirmChanges(session, plan, options);
    if (!isSamePlan(plan, await requestPlan()))
      throw new AppError('CONFLICT', {
        message: 'nothing was changed, because the resources have changed since the plan was shown',
        hint: 'Run the command again, and review the new plan.',
      });
  }
  const consent = {
    confirmed: planned.filter(isDestructive).map(toResourceKey),
    acceptConsequences: plan.confirmation,
  };
  const result: ApplyResult =
    wait || planned.some(isChanged)
      ? await runRounds(session, client, { input: { ...input, ...consent }, planned, wait, timeoutMs, requestPlan })
      : { state: 'done', problems: [], resources: planned.map(toInitialState) };
  printResult(session, { ...result, consequences: plan.consequences }, () => formatResult(result));
  if (result.state === 'failed' || result.state === 'rejected')
    throw new ManifestError(result.problems.map(locate), {
      message: 'not all changes were applied',
      hint: 'The other changes are not undone. Correct the listed problems, and run the command again to continue.',
    });
};

const needsConfirmation = ({ resources, consequences }: ManifestPlan): boolean =>
  consequences !== undefined || resources.some(isDestructive);

/** Asks once about the destructive changes and the consequences. Throws `CONFIRMATION_REQUIRED`. */
const confirmChanges = (session: Session, plan: ManifestPlan, { filename, set }: PlanOptions): Promise<void> => {
  // Standard input cannot answer a prompt after it has supplied a manifest.
  const terminal = { ...session.terminal, isInteractive: session.terminal.isInteractive && !filename.includes('-') };
  const { consequences = [] } = plan;
  if (session.isJson && terminal.isInteractive) terminal.err(formatPlan(plan, terminal));
  // With JSON output, only the error can name the consequences.
  if (!terminal.isInteractive && consequences.length > 0) throw toConsequencesError(consequences);
  const { length } = plan.resources.filter(isDestructive);
  const changes = length > 0 ? count(length, 'destructive change') : 'the changes anyway';
  const words = { operation: `applying ${changes}`, action: `apply ${changes}`, pastParticiple: 'changed' };
  return confirm({ ...session, terminal }, { ...words, expected: length > 0 ? (set ?? 'delete') : 'yes' });
};

const formatResult = ({ state, resources }: ApplyResult): string => {
  if (state === 'failed' || state === 'rejected' || !resources.some(isChanged)) return '';
  const summary =
    state === 'done'
      ? `Done: ${countActions(resources, 'done')}.`
      : 'All changes are requested. To follow the unfinished changes, run the command again with --wait.';
  return `${summary}\n${formatRestartNotice(resources)}`;
};

export const applyCommand = withForms(applyFilesCommand, [diffCommand]);
