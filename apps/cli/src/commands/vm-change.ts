/**
 * Requests a start, a stop or an edit, and waits until the VM's node has applied the change. Such a change is stored in
 * the VM's spec, so it stays requested when the command stops waiting.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type VmChange,
  type VmChangeProgress,
  VmChangeProgressSchema,
  VmChangeSchema,
  vmKind,
} from '@quorate/core/api/vms';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { findUnmetSpec } from '@quorate/core/vms/unmet-spec';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Command } from 'commander';
import type { Api, QuorateClient } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { defineCommand, isRetryableQueryError, printResult } from './command';
import { getResource } from './resource-requests';
import { followTask, printWarnings, type TaskOptions, VM_ARGUMENT } from './vm-task';
import { createDisconnectReporter } from './watch';

type RunChangeOptions = TaskOptions & {
  readonly request: (api: Api, callOptions: { readonly signal: AbortSignal }) => Promise<unknown>;
  /** Formats the message that is printed after the change was applied. */
  readonly formatSuccess: (change: VmChange) => Promise<string> | string;
};
type ChangeId = Pick<VmChange, 'generation' | 'name'>;

/** The length of one long poll, and therefore the longest delay of a progress message. */
const POLL_MS = 1_000;
/** How long the command waits for a node that does not respond. This covers a restart of the node's agent. */
const NODE_TIMEOUT_MS = 120_000;
const CHANGE_JOB_KINDS = ['vm.start', 'vm.stop', 'vm.edit'];

/** Creates a command that changes the spec of one VM, with the `<vm>` argument and the `--no-wait` option. */
export const defineVmChangeCommand = (name: string, description: string, examples: readonly string[]): Command =>
  defineCommand(name, description, examples)
    .argument(...VM_ARGUMENT)
    .option('--no-wait', 'exit without waiting until the change is applied');

/**
 * Sends the request, and waits for the change unless `wait` is false.
 * @throws The errors of `waitForChange`, or of `followTask` if the change runs as a job.
 */
export const runChange = async (session: Session, options: RunChangeOptions): Promise<void> => {
  const client = await session.connect();
  const change = await client.request(VmChangeSchema, options.request);
  printWarnings(session, change);
  const { name, generation, jobId } = change;
  if (!options.wait) {
    const requested = `Requested the change. To wait for the result, run "quorate vm wait ${name}".`;
    return printResult(session, change, () => `${jobId ?? requested}\n`);
  }
  try {
    // A job reports detailed progress.
    if (jobId !== null) await followTask(session, client, jobId);
    else await waitForChange(session, client, { name, generation });
  } catch (error) {
    if (session.signal.aborted && !session.isJson)
      session.terminal.err(`Stopped waiting. The change to VM ${name} stays requested.\n`);
    throw error;
  }
  const message = await options.formatSuccess(change);
  printResult(session, change, () => `${message}\n`);
};

export const vmWaitCommand: CommandFactory = (run) =>
  defineCommand(
    'wait',
    'Wait until the last start, stop or configuration change of a VM is applied. If the change failed, exit with its error.',
    ['quorate vm wait web1', 'quorate vm start web1 --no-wait && quorate vm wait web1'],
  )
    .argument(...VM_ARGUMENT)
    .action(
      run(async (session, _options, [name = '']) => {
        const { metadata, status } = await getResource(session, vmKind, name);
        const change = { name: metadata.fullName, generation: metadata.generation };
        const hasChangeJob = CHANGE_JOB_KINDS.includes((status.task ?? status.failure)?.kind ?? '');
        // `vms.wait` would report an old change as superseded if a job such as a reboot has run since.
        if (hasChangeJob || findUnmetSpec(status) !== null)
          await waitForChange(session, await session.connect(), change);
        printResult(session, change, () => `All requested changes to VM ${name} are applied.\n`);
      }),
    );

/**
 * Prints the progress of a change to standard error, and returns when the change is applied.
 * @throws AppError with the code of the failure, `CONFLICT` if a later change replaced this change, or
 *   `NODE_UNREACHABLE` if the node has not responded for `NODE_TIMEOUT_MS`.
 */
const waitForChange = async (session: Session, client: QuorateClient, change: ChangeId): Promise<void> => {
  const { name } = change;
  let lastMessage = '';
  let unreachableMs = 0;
  for (;;) {
    const { progress, silentNode } = await retryQuery(session, () => readProgress(client, change));
    if (progress.state === 'applied') return;
    if (progress.state !== 'pending') throw toChangeError(change, progress);
    const message =
      silentNode === null
        ? progress.message
        : `Host ${silentNode} is not responding. The change stays requested, even if you press Ctrl-C.`;
    if (message !== lastMessage && !session.isJson) session.terminal.err(`${sanitizeLine(message)}\n`);
    lastMessage = message;
    unreachableMs = silentNode === null ? 0 : unreachableMs + POLL_MS;
    if (unreachableMs >= NODE_TIMEOUT_MS)
      throw new AppError('NODE_UNREACHABLE', {
        message: `host ${silentNode} is not responding, so the change to VM ${name} is not applied yet`,
        hint: `The change stays requested, and the host applies it when it reconnects. Run "quorate vm wait ${name}" to keep waiting.`,
        data: change,
      });
  }
};

/** Runs one long poll. `silentNode` is the VM's node if the change waits for that node to respond, otherwise null. */
const readProgress = async (client: QuorateClient, change: ChangeId) => {
  // The name is a full name. With a selected project, the name of a VM in the default project would resolve again.
  const context = { project: null };
  const progress = await client.request(VmChangeProgressSchema, (api, callOptions) =>
    api.vms.wait.query({ ...change, waitMs: POLL_MS }, { ...callOptions, context }),
  );
  if (progress.state !== 'pending') return { progress, silentNode: null };
  const { status } = await client.request(vmKind.resourceSchema, (api, callOptions) =>
    api.vms.get.query({ name: change.name }, { ...callOptions, context }),
  );
  const isSilent = status.isStale || findUnmetSpec(status)?.reason === 'NodeUnreachable';
  return { progress, silentNode: isSilent ? status.node : null };
};

/** Repeats a query while no replica can answer it, and reports the lost connection once. */
const retryQuery = async <T>(session: Session, query: () => Promise<T>): Promise<T> => {
  for (let isReported = false; ; isReported = true) {
    try {
      return await query();
    } catch (thrown) {
      session.signal.throwIfAborted();
      const error = toAppError(thrown);
      if (!isRetryableQueryError(error)) throw error;
      if (!isReported) createDisconnectReporter(session)(error);
    }
    await sleep(POLL_MS, undefined, { signal: session.signal });
  }
};

const toChangeError = (change: ChangeId, { state, message, error }: VmChangeProgress): AppError => {
  if (state === 'superseded')
    return new AppError('CONFLICT', {
      message: `another request changed VM ${change.name} before the result of this change was known`,
      hint: `Run "quorate vm show ${change.name}" to see the VM's current state.`,
      data: change,
    });
  const code = error?.code ?? '';
  return new AppError(isErrorCode(code) ? code : 'JOB_FAILED', {
    message: error?.message ?? message,
    ...(error?.hint ? { hint: error.hint } : {}),
    data: change,
  });
};
