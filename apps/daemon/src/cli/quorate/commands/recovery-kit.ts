import { readFile } from 'node:fs/promises';
import { type CreateRecoveryKitOutput, CreateRecoveryKitOutputSchema, type RecoveryKitState, RecoveryKitStateSchema } from '@quorate/core/api/recovery-kit';
import { AppError } from '@quorate/core/errors/app-error';
import { assertNever } from '@quorate/core/errors/assert-never';
import type { KitProblem } from '@quorate/core/recovery/kit';
import { deliverSecret, secretFile } from '../../secret-output';
import type { QuorateClient } from '../client';
import { chooseWhere } from '../context/connection';
import { type PersonOptions, readPerson, withPerson } from '../context/person';
import { signInTo } from '../context/sign-in';
import type { Session } from '../session';
import { type AddCommand, askSecret, readSecretLines, show, verb } from './command';

type CreateOptions = PersonOptions & { readonly to: string; readonly passphraseFile?: string; readonly passphraseStdin?: boolean };
type Proof = { readonly passphrase: string; readonly password?: string };

const recoveryKitCreateCommand: AddCommand = (run) =>
  withPerson(
    verb('create', 'Make a recovery kit and write it to a new file. Needs the role admin and your password; as root on a replica, neither.')
      .requiredOption('--to <file>', 'file to write, mode 0600; what is there is not overwritten')
      .option('--passphrase-file <file>', 'file whose first line is the passphrase; without it the terminal is asked')
      .option('--passphrase-stdin', 'read the passphrase from standard input; behind the password when that comes from there too'),
  )
    .addHelpText(
      'after',
      `
The kit holds the key of the cluster CA and the cluster key: whoever has it and its passphrase has the cluster. Keep the two apart, and both away from
the replicas. Make a new one after each change of CA or cluster key. Try it: "quorated recovery-kit open FILE".

Examples:
  quorate recovery-kit create --to kit.json --user ada         from anywhere
  sudo quorate recovery-kit create --to /media/usb/kit.json    on a replica, through its admin socket`,
    )
    .action(
      run(async (session, options: CreateOptions) => {
        const { to: out } = options;
        const { kit } = await deliverSecret(secretFile(out, 'reject'), {
          create: () => create(session, options),
          format: (created) => `${JSON.stringify(created.kit, null, 2)}\n`,
          recover: () => 'The cluster recorded a recovery kit that you do not have. Run the command again with another --to file.',
        });
        const facts = { file: out, clusterId: kit.clusterId, caFingerprint: kit.caFingerprint, createdAt: kit.createdAt };
        show(session, facts, () => `Written to ${out}.\nTry it where quorated is installed: quorated recovery-kit open ${out}\n`);
      }),
    );

/** As root through a socket, or as somebody who signs in for this alone: API tokens are not given a kit. */
const create = async (session: Session, options: CreateOptions): Promise<CreateRecoveryKitOutput> => {
  const ask = (client: QuorateClient, proof: Proof) => client.ask(CreateRecoveryKitOutputSchema, (api, at) => api.recoveryKit.create.mutate(proof, at));
  const { targets } = await chooseWhere({ ...session, contexts: await session.contexts.read() }, session.options);
  if (targets.some(({ kind }) => kind === 'socket')) {
    const [line] = options.passphraseStdin ? await readSecretLines(session, ['passphrase']) : [];
    return ask(await session.connect(), { passphrase: await passphraseOf(session, options, line) });
  }
  const { person, lines } = await readPerson(session, options, options.passwordStdin && options.passphraseStdin ? ['passphrase'] : []);
  const [line] = options.passphraseStdin && !options.passwordStdin ? await readSecretLines(session, ['passphrase']) : lines;
  const passphrase = await passphraseOf(session, options, line);
  return signInTo(session, person, ({ client }) => ask(client, { passphrase, password: person.password }));
};

const passphraseOf = async (session: Session, { passphraseFile }: CreateOptions, line: string | undefined): Promise<string> => {
  if (line !== undefined) return line;
  if (passphraseFile !== undefined) {
    const text = await readFile(passphraseFile, 'utf8').catch((cause: unknown) => {
      throw new AppError('INVALID_INPUT', { message: `cannot read the passphrase from ${passphraseFile}`, cause });
    });
    return text.split(/\r?\n/)[0] ?? '';
  }
  const instead = 'Give --passphrase-file or --passphrase-stdin.';
  const first = await askSecret(session, 'Passphrase of the new kit: ', instead);
  if ((await askSecret(session, 'Again: ', instead)) === first) return first;
  throw new AppError('INVALID_INPUT', { message: 'the two passphrases differ; nothing was done' });
};

const recoveryKitShowCommand: AddCommand = (run) =>
  verb('show', 'Show when the newest recovery kit was made, and whether it still opens what the cluster has.', [
    'quorate recovery-kit show',
    `quorate recovery-kit show --json | jq -e '.problem == null'`,
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const state = await client.ask(RecoveryKitStateSchema, (api, at) => api.recoveryKit.state.query(undefined, at));
      show(session, state, () => recoveryKitView(state));
    }),
  );

const recoveryKitView = ({ last, problem }: RecoveryKitState): string => {
  const verdict = problem === null ? 'It opens what the cluster has now.' : problemWords(problem);
  if (last === null) return `${verdict}\n`;
  return `made         ${last.createdAt} by ${last.createdBy}\ncluster CA   ${last.caFingerprint}\ncluster key  ${last.clusterKeyId}\n\n${verdict}\n`;
};

const problemWords = (problem: KitProblem): string => {
  switch (problem) {
    case 'never':
      return 'No recovery kit was made yet: "quorate recovery-kit create --to FILE".';
    case 'older-ca':
      return 'The cluster has another CA since: make a new one, "quorate recovery-kit create --to FILE".';
    case 'older-key':
      return 'The cluster has another cluster key since: make a new one, "quorate recovery-kit create --to FILE".';
    default:
      return assertNever(problem);
  }
};

/** `quorate recovery-kit …`. */
export const recoveryKitCommand: AddCommand = (run) =>
  verb('recovery-kit', 'CA and cluster key in one sealed file: with it and a snapshot, a cluster that was lost whole comes back.')
    .addCommand(recoveryKitCreateCommand(run))
    .addCommand(recoveryKitShowCommand(run));
