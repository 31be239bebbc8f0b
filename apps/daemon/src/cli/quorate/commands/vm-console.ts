import { VmConsoleSchema } from '@quorate/core/api/vm-console';
import { NamedVmSchema, VmConsoleLogSchema } from '@quorate/core/api/vms';
import { REPLAY_MS, withoutAnswers } from '@quorate/core/client/console-socket';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '../../../kit/clock';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { RawTerminal } from '../terminal';
import { type AddCommand, checkInput, mayPass, show, verb } from './command';

/** Ctrl-]. */
const ESCAPE = 0x1d;
const [FIRST_PAUSE_MS, LONGEST_PAUSE_MS] = [250, 8_000];
/** Takes back what a guest may have left: colours, a hidden cursor, mouse reports, bracketed paste. */
const AS_BEFORE = '\u001b[0m\u001b[?25h\u001b[?1000l\u001b[?2004l';

/** `quorate vm console`. */
export const consoleCommand: AddCommand = (run) =>
  verb('console', 'Sit at the serial console of a machine; Ctrl-] leaves it. Goes on at another replica, and after a move.', [
    'quorate vm console web',
    'quorate vm console web --log | tail',
  ])
    .argument('<name>', 'as "quorate vm list" shows it')
    .option('--log', 'print what it has said so far, and end')
    .action(
      run(async (session, { log }: { readonly log?: boolean }, [name = '']) => {
        checkInput(NamedVmSchema, { name }, 'vm console');
        if (!log && session.isJson) throw new AppError('INVALID_INPUT', { message: 'a console is no JSON', hint: 'Its log is: add --log.' });
        const client = await session.connect();
        if (!log) return attend(session, client, name);
        const kept = await client.ask(VmConsoleLogSchema, (api, at) => api.vms.consoleLog.query({ name }, at));
        return show(session, kept, () => kept.text);
      }),
    );

/** Until the escape key. What is typed while there is no console is dropped: nobody saw what it answers to. */
const attend = async ({ terminal, signal: interrupted }: Session, client: QuorateClient, name: string): Promise<void> => {
  const left = new AbortController();
  const signal = AbortSignal.any([interrupted, left.signal]);
  const now: { send: ((bytes: Buffer) => void) | null; raw: RawTerminal | null; pauseMs: number } = { send: null, raw: null, pauseMs: FIRST_PAUSE_MS };
  const tell = (words: string): void => terminal.err(`\r\n[${words}]\r\n`);
  const onKeys = (bytes: Buffer): void => {
    const at = bytes.indexOf(ESCAPE);
    now.send?.(at < 0 ? bytes : bytes.subarray(0, at));
    if (at >= 0) left.abort();
  };
  const onOpen = (send: (bytes: Uint8Array) => void): void => {
    tell(`console of ${name}; Ctrl-] leaves it`);
    const untilMs = terminal.now() + REPLAY_MS;
    now.send = (bytes) => send(terminal.now() < untilMs ? Buffer.from(withoutAnswers(bytes.toString('latin1')), 'latin1') : bytes);
    now.raw ??= terminal.raw?.(onKeys) ?? null;
  };
  const onBytes = async (bytes: Buffer): Promise<void> => {
    now.pauseMs = FIRST_PAUSE_MS;
    await (now.raw?.write(bytes) ?? terminal.out(bytes.toString()));
  };
  try {
    for (let hasBeenOpen = false; ; now.pauseMs = Math.min(LONGEST_PAUSE_MS, now.pauseMs * 2)) {
      const lost = await client
        .ask(VmConsoleSchema, (api) => api.vms.console.mutate({ name }, { signal }))
        .then((ticket) => client.holdConsole(ticket, { signal, onOpen, onBytes }))
        .then(() => null, toAppError);
      signal.throwIfAborted();
      const wasOpen = now.send !== null;
      hasBeenOpen ||= wasOpen;
      now.send = null;
      if (lost !== null && !(hasBeenOpen && (mayPass(lost) || lost.code === 'NODE_UNREACHABLE'))) throw lost;
      if (wasOpen) tell(`${lost?.message ?? 'its node has ended the console'}; trying again`);
      await systemClock.sleep(now.pauseMs, signal);
    }
  } catch (error) {
    if (!left.signal.aborted) throw error;
  } finally {
    if (now.raw !== null && terminal.isOutTty) terminal.out(`${AS_BEFORE}\r\n`);
    now.raw?.release();
  }
};
