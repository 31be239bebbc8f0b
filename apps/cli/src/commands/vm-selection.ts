/** Lets a command for one VM take several names or a label selector. */

import { runWithOneQuestion } from '@quorate/client/consent-batch';
import type { AskConsent } from '@quorate/client/failover-link';
import { ListVmsOutputSchema, vmKind } from '@quorate/core/api/vms';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { Argument, type Command } from 'commander';
import pMap from 'p-map';
import { formatErrorJson, formatErrorText } from '../print-error';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { count } from '../view/format';
import { confirm, ExitStatus } from './command';
import { MAX_PAGE_SIZE } from './paging';
import { getResource } from './resource-requests';
import { printPlans } from './vm-plan';

export const VM_SELECTOR_OPTION = [
  '-l, --selector <selector>',
  'select the VMs whose labels match, such as env=test, instead of naming them',
] as const;

type Selection = { readonly names: readonly string[]; readonly selector?: string | undefined };
type SelectionOptions = Partial<Record<'yes' | 'force' | 'local', boolean>> & { readonly selector?: string };

type Behavior = {
  /** Splits the arguments into the names of VMs and the command's other arguments. Default: all are names. */
  readonly countNames?: (args: readonly string[], options: SelectionOptions & Record<string, unknown>) => number;
  /** Handles one VM at a time. A command that can prompt requires this. */
  readonly isSequential?: boolean;
  /** Asks once for all VMs whether to delete them. */
  readonly isDeletion?: boolean;
};

const MAX_CONCURRENT_VMS = 8;

/** For a command whose first argument is one VM, and is omitted if a selector is specified. */
export const ONE_NAME_OR_SELECTOR: Behavior = { countNames: (_args, { selector }) => (selector === undefined ? 1 : 0) };

/**
 * Returns the names of the selected VMs, without duplicates. Named VMs are not looked up.
 * @throws AppError `INVALID_INPUT` unless there are either names or a selector, or `NOT_FOUND` if no VM matches.
 */
export const selectVms = async (session: Session, { names, selector }: Selection): Promise<readonly string[]> => {
  // An empty selector, such as an unset shell variable, would match every VM.
  if (names.length > 0 === (selector !== undefined) || selector?.trim() === '')
    throw new AppError('INVALID_INPUT', {
      message: 'specify either the names of VMs or --selector',
      hint: 'Run "quorate vm list -o wide" to list the VMs with their labels.',
    });
  if (selector === undefined) return [...new Set(names)];
  const client = await session.connect();
  const matches: string[] = [];
  for (let cursor: string | null | undefined; cursor !== null;) {
    const input = { selector, cursor, limit: MAX_PAGE_SIZE };
    const page = await client.request(ListVmsOutputSchema, (api, call) => api.vms.list.query(input, call));
    matches.push(...page.items.map(({ metadata }) => metadata.fullName));
    cursor = page.nextCursor;
  }
  if (matches.length > 0) return matches;
  throw new AppError('NOT_FOUND', {
    message: `no VM matches the selector ${JSON.stringify(selector)}`,
    hint: 'Run "quorate vm list -o wide" to list the VMs with their labels.',
  });
};

/** Runs a command, whose first argument is a VM, for each selected VM. */
export const forEachVm =
  (createCommand: CommandFactory, behavior: Behavior = {}): CommandFactory =>
  (run) => {
    const command: Command = createCommand((handler) =>
      run(async (session, { selector, ...options }: SelectionOptions, args) => {
        const { named, rest } = splitArguments(command, args, behavior.countNames?.(args, { ...options, selector }));
        const names = await selectVms(session, { names: named, selector });
        const runFor = (vmSession: Session, name: string, extra: object = {}) =>
          handler(vmSession, { ...options, ...extra } as Parameters<typeof handler>[1], [name, ...rest]);
        if (selector === undefined && names.length === 1) return runFor(session, names[0] ?? '');
        if (!options.local) await requireVms(session, named);
        const needsConfirmation = behavior.isDeletion && !options.yes && !options.force;
        const rejections = needsConfirmation ? await confirmDeletion(session, names) : undefined;
        await runAll(session, names, {
          concurrency: behavior.isSequential ? 1 : MAX_CONCURRENT_VMS,
          runFor: async (vmSession, name) => {
            if (rejections?.has(name)) throw rejections.get(name);
            await runFor(vmSession, name, behavior.isDeletion ? { yes: true } : {});
          },
        });
      }),
    );
    const [, ...others] = command.registeredArguments;
    const first =
      others.length === 0 ? new Argument('[vm...]', 'names of the VMs') : new Argument('[vm]', 'name of the VM');
    return Object.assign(command, { registeredArguments: [first, ...others] }).option(...VM_SELECTOR_OPTION);
  };

const splitArguments = ({ registeredArguments }: Command, args: readonly string[], nameCount = args.length) => {
  const rest = args.slice(nameCount);
  if (rest.length >= registeredArguments.length && !registeredArguments.at(-1)?.variadic)
    throw new AppError('INVALID_INPUT', { message: 'specify either the name of a VM or --selector' });
  return { named: args.slice(0, nameCount), rest };
};

/** A mistyped name must not leave a change half done. */
const requireVms = async (session: Session, names: readonly string[]): Promise<void> => {
  for (const name of names) await getResource(session, vmKind, name);
};

/** Returns the errors of the VMs that cannot be deleted, which the confirmation leaves out. */
const confirmDeletion = async (session: Session, selected: readonly string[]) => {
  const rejections = await printPlans(session, selected, { type: 'delete' });
  const names = selected.filter((name) => !rejections.has(name));
  if (names.length === 0) return rejections;
  for (const [name, { message }] of rejections) session.terminal.err(`${name} is left out: ${message}\n`);
  await confirm(session, {
    expected: count(names.length, 'VM'),
    operation: `deleting ${names.join(', ')}`,
    action: `permanently delete ${names.join(', ')}, including disks and snapshots`,
    pastParticiple: 'deleted',
  });
  return rejections;
};

type Work = { readonly concurrency: number; readonly runFor: (session: Session, name: string) => Promise<void> };

const awaitsConsent = ({ code }: AppError): boolean => code === 'CONSEQUENCES_NOT_ACCEPTED';

/** Continues after a failure, asks once about all consequences, and finally exits with the first failure's status. */
const runAll = async (session: Session, names: readonly string[], { concurrency, runFor }: Work): Promise<void> => {
  const { terminal, isJson, signal } = session;
  const failures = new Map<string, AppError>();
  const printFor = (name: string) => (text: string) =>
    terminal.err(isJson ? text : text.replaceAll(/^(?=.)/gm, `${name}: `));
  const printError = (name: string, error: AppError) =>
    printFor(name)(isJson ? formatErrorJson(error) : formatErrorText(error));
  const runOne = async (name: string, askConsent: AskConsent): Promise<void> => {
    const vmTerminal = { ...terminal, err: printFor(name), canRedraw: false };
    failures.delete(name);
    try {
      await runFor({ ...session, terminal: vmTerminal, connect: () => session.connect({ askConsent }) }, name);
    } catch (thrown) {
      signal.throwIfAborted();
      const error = toAppError(thrown);
      failures.set(name, error);
      if (!awaitsConsent(error)) printError(name, error);
    }
  };
  await runWithOneQuestion(names, {
    ask: session.askConsent,
    run: async (batch, getAskConsent) => {
      await pMap(batch, (name) => runOne(name, getAskConsent(name)), { concurrency });
    },
  });
  for (const [name, error] of failures) if (awaitsConsent(error)) printError(name, error);
  const [first] = failures.values();
  if (first === undefined) return;
  const failed = [...failures.keys()].join(', ');
  if (!isJson) terminal.err(`Failed for ${failures.size} of ${count(names.length, 'VM')}: ${failed}\n`);
  throw new ExitStatus(getErrorDefinition(first.code).exit);
};
