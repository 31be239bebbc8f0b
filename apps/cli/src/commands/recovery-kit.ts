import { readFile } from 'node:fs/promises';
import {
  type CreateRecoveryKitOutput,
  CreateRecoveryKitOutputSchema,
  type RecoveryKitState,
  RecoveryKitStateSchema,
} from '@quorate/core/api/recovery-kit';
import { AppError } from '@quorate/core/errors/app-error';
import { assertNever } from '@quorate/core/errors/assert-never';
import type { KitProblem } from '@quorate/core/recovery/kit';
import { formatTime } from '@quorate/core/text/format';
import { deliverSecret, secretFile } from '@quorate/kit/terminal/secret-output';
import type { QuorateClient } from '../client';
import { chooseWhere } from '../context/connection';
import { type PersonOptions, readPerson, withPerson } from '../context/person';
import { signInTo } from '../context/sign-in';
import type { Session } from '../session';
import { type AddCommand, askSecret, readSecretLines, show, verb } from './command';

type CreateOptions = PersonOptions & {
  readonly to: string;
  readonly passphraseFile?: string;
  readonly passphraseStdin?: boolean;
};
type Proof = { readonly passphrase: string; readonly password?: string };

const recoveryKitCreateCommand: AddCommand = (run) =>
  withPerson(
    verb(
      'create',
      'Create a recovery kit and write it to a new file. Requires the admin role and your password, unless you run it as root on a replica.',
    )
      .requiredOption('--to <file>', 'output file, created with mode 0600 (must not exist)')
      .option(
        '--passphrase-file <file>',
        'read the recovery kit passphrase from the first line of this file (default: prompt for it)',
      )
      .option(
        '--passphrase-stdin',
        'read the passphrase from standard input (from the second line if --password-stdin is also used)',
      ),
  )
    .addHelpText(
      'after',
      `
The recovery kit contains the private key of the cluster CA and the cluster key. Anyone with the kit and its passphrase has
full access to the cluster. Store the kit and the passphrase separately, and do not keep either on a replica. Create a new kit after each CA or cluster key rotation.
To test a kit, run "quorated recovery-kit open FILE".

Examples:
  quorate recovery-kit create --to kit.json --user ada         # from any computer
  sudo quorate recovery-kit create --to /media/usb/kit.json    # on a replica, through the admin socket`,
    )
    .action(
      run(async (session, options: CreateOptions) => {
        const { to: out } = options;
        const { kit } = await deliverSecret(secretFile(out, 'reject'), {
          create: () => create(session, options),
          format: (created) => `${JSON.stringify(created.kit, null, 2)}\n`,
          recover: () =>
            'The cluster recorded a new recovery kit, but the kit was not saved. Run the command again with a different path for --to.',
        });
        const facts = {
          file: out,
          clusterId: kit.clusterId,
          caFingerprint: kit.caFingerprint,
          createdAt: kit.createdAt,
        };
        show(
          session,
          facts,
          () => `Wrote ${out}.\nTo test the kit, run this on a host with quorated: quorated recovery-kit open ${out}\n`,
        );
      }),
    );

/** As root through a socket, or as somebody who signs in for this alone: API tokens are not given a kit. */
const create = async (session: Session, options: CreateOptions): Promise<CreateRecoveryKitOutput> => {
  const ask = (client: QuorateClient, proof: Proof) =>
    client.ask(CreateRecoveryKitOutputSchema, (api, at) => api.recoveryKit.create.mutate(proof, at));
  const { targets } = await chooseWhere({ ...session, contexts: await session.contexts.read() }, session.options);
  if (targets.some(({ kind }) => kind === 'socket')) {
    const [line] = options.passphraseStdin ? await readSecretLines(session, ['passphrase']) : [];
    return ask(await session.connect(), { passphrase: await passphraseOf(session, options, line) });
  }
  const { person, lines } = await readPerson(
    session,
    options,
    options.passwordStdin && options.passphraseStdin ? ['passphrase'] : [],
  );
  const [line] =
    options.passphraseStdin && !options.passwordStdin ? await readSecretLines(session, ['passphrase']) : lines;
  const passphrase = await passphraseOf(session, options, line);
  return signInTo(session, person, ({ client }) => ask(client, { passphrase, password: person.password }));
};

const passphraseOf = async (
  session: Session,
  { passphraseFile }: CreateOptions,
  line: string | undefined,
): Promise<string> => {
  if (line !== undefined) return line;
  if (passphraseFile !== undefined) {
    const text = await readFile(passphraseFile, 'utf8').catch((cause: unknown) => {
      throw new AppError('INVALID_INPUT', { message: `cannot read the passphrase from ${passphraseFile}`, cause });
    });
    return text.split(/\r?\n/)[0] ?? '';
  }
  const instead = 'Use --passphrase-file or --passphrase-stdin.';
  const first = await askSecret(session, 'Passphrase for the new recovery kit: ', instead);
  if ((await askSecret(session, 'Retype passphrase: ', instead)) === first) return first;
  throw new AppError('INVALID_INPUT', { message: 'the passphrases do not match, so no recovery kit was created' });
};

const recoveryKitShowCommand: AddCommand = (run) =>
  verb(
    'show',
    'Show when the latest recovery kit was created, and whether it matches the current CA and cluster key.',
    ['quorate recovery-kit show', `quorate recovery-kit show --json | jq -e '.problem == null'`],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const state = await client.ask(RecoveryKitStateSchema, (api, at) => api.recoveryKit.state.query(undefined, at));
      show(session, state, () => recoveryKitView(state));
    }),
  );

const recoveryKitView = ({ last, problem }: RecoveryKitState): string => {
  const verdict = problem === null ? 'The recovery kit matches the current CA and cluster key.' : problemWords(problem);
  if (last === null) return `${verdict}\n`;
  return `created      ${formatTime(last.createdAt)} by ${last.createdBy}\ncluster CA   ${last.caFingerprint}\ncluster key  ${last.clusterKeyId}\n\n${verdict}\n`;
};

const problemWords = (problem: KitProblem): string => {
  switch (problem) {
    case 'never':
      return 'No recovery kit has been created. Create one with "quorate recovery-kit create --to FILE".';
    case 'older-ca':
      return 'The cluster CA has changed since this kit was created. Create a new kit with "quorate recovery-kit create --to FILE".';
    case 'older-key':
      return 'The cluster key has changed since this kit was created. Create a new kit with "quorate recovery-kit create --to FILE".';
    default:
      return assertNever(problem);
  }
};

/** `quorate recovery-kit …`. */
export const recoveryKitCommand: AddCommand = (run) =>
  verb(
    'recovery-kit',
    'Manage the recovery kit, an encrypted copy of the cluster CA and cluster key. You need the kit to restore a backup after losing all replicas.',
  )
    .addCommand(recoveryKitCreateCommand(run))
    .addCommand(recoveryKitShowCommand(run));
