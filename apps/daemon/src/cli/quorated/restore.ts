import { mkdir } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { Command, Option } from 'commander';
import { readEnvironment } from '../../config/environment';
import { resolvePaths } from '../../config/paths';
import { reapOrphan } from '../../etcd/orphan';
import { unitState } from '../../host/systemd';
import { openDataDir } from '../../kit/data-dir';
import { createFailpoint } from '../../kit/failpoint';
import { acquireLock } from '../../kit/file-lock';
import { silentLogger } from '../../kit/logger';
import { parseProxySettings } from '../../kit/proxy-settings';
import { resolveHost } from '../../main/host';
import { refuseBesideLiving } from '../../main/refuse-beside-living';
import { type RestoreOptions as Restoring, restoreHere } from '../../main/restore-fresh';
import { type RestoredFromBucket, restoreFromBucket } from '../../main/restore-from-bucket';
import type { Restored } from '../../services/supervisor/fresh-restore';
import { untilInterrupted } from './interrupt';
import { openKitFile, type PassphraseOptions, withPassphrase } from './kit-passphrase';
import { type ConfigOptions, configPathOf, loadFrom, withConfigOptions } from './options';
import { runCommand } from './print-error';
import { askYesOrNo } from './read-password';

type RestoreOptions = ConfigOptions &
  PassphraseOptions & {
    readonly from?: string;
    readonly fromBucket?: boolean;
    readonly kit?: string;
    readonly force?: boolean;
    readonly dropEncrypted?: boolean;
    readonly drill?: boolean;
    readonly takeOver?: boolean;
    readonly json?: boolean;
  };

/** `quorated restore`: a snapshot becomes a cluster of one on this host. */
export const restoreCommand = (): Command =>
  withPassphrase(
    withConfigOptions(
      new Command('restore').description(
        'Make this host a new cluster of one with the data of a snapshot; quorated must not run. It then grows by the normal join.',
      ),
    ),
  )
    .option('--from <file>', 'the snapshot')
    .option('--from-bucket', 'the newest snapshot in the object store of workers.backup.s3, or the one that --from names, and the continuous copy behind it')
    .option('--kit <file>', 'recovery kit of the cluster: brings its CA and cluster key')
    .option('--force', 'set aside the data that are here, below set-aside/ in the data directory; the newest three are kept')
    .option('--drop-encrypted', 'go on without what only a lost cluster key opens: second factors are gone then; for a snapshot that is not encrypted')
    .option('--take-over', 'the cluster that the snapshot is from is gone for good, and this one takes its place: jobs, schedules and copies begin at once')
    .addOption(new Option('--drill', 'go on although the cluster lives: this host becomes a second one beside it, held as a copy').conflicts('takeOver'))
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      `
CA and cluster key of the cluster must lie where the configuration says (cluster-ca.crt, cluster-ca.key, cluster.key), or come out of a recovery kit:
with --kit they are put there together with the data.
Everybody who was signed in must sign in again; replicas of the old cluster must join anew.
Without --take-over a terminal is asked. A cluster that does not take over is held as a copy: it serves, can be looked at and changed, and does nothing
outwards (no jobs, schedules, requests, nothing in the object store) until "quorate cluster take-over", or the button on its pages.
It is for a cluster that is gone. To repair one replica of a cluster that lives, join it again: "quorated join … --force".

Examples:
  sudo systemctl stop quorated
  sudo quorated restore --from /var/backups/quorate/quorate-20260606T031500Z.db
  sudo systemctl start quorated
  sudo quorated restore --from last.db --kit quorate-recovery-kit-4f0c0a6f1d7a9b52-20261121.json --take-over     everything else is lost
  sudo quorated restore --from last.db --drill                                                              to try it beside the cluster`,
    )
    .action((options: RestoreOptions) => runCommand(() => restore(options)));

const restore = async (options: RestoreOptions): Promise<void> => {
  const { from } = options;
  if (from === undefined && options.fromBucket !== true)
    throw new AppError('INVALID_INPUT', {
      message: 'which snapshot is to be restored is not said',
      hint: 'Name it: --from FILE, or --from-bucket. To take a restore of the whole cluster back: "quorated restore undo".',
    });
  const { config } = await loadFrom(options);
  const opened = options.kit === undefined ? null : await openKitFile(resolve(options.kit), options);
  const kit = opened && { ...opened.content, createdAt: opened.kit.createdAt };
  const env = readEnvironment();
  const paths = resolvePaths(config);
  const searchPath = env.PATH ?? '';
  const say = (line: string) => {
    if (!options.json) process.stdout.write(`${line}\n`);
  };
  await openDataDir(paths.dataDir);
  const lock = await acquireLock(join(paths.dataDir, 'quorated.lock'));
  try {
    if (options.drill !== true) await refuseBesideLiving({ config, paths });
    const takesOver = options.takeOver ?? (options.drill !== true && options.json !== true && (await askWhetherItTakesOver()));
    await reapOrphan(paths.etcdDataDir);
    await mkdir(paths.etcdDataDir, { recursive: true, mode: 0o700 });
    const restored = await untilInterrupted(async (signal): Promise<Restored | RestoredFromBucket> => {
      const wish: Omit<Restoring, 'file'> = {
        config,
        paths,
        searchPath,
        logger: silentLogger,
        failpoint: createFailpoint(env.QUORATE_FAILPOINT ?? null),
        host: await resolveHost(config, { paths, searchPath, peers: [] }, signal),
        force: options.force === true,
        dropsSealed: options.dropEncrypted === true,
        kit,
        takesOverBy: takesOver ? `${userInfo().username} with quorated restore` : null,
        report: say,
        onCheck: ({ check, outcome, detail }) => say(`  ${check.padEnd(10)} ${outcome.padEnd(8)} ${detail}`),
      };
      return options.fromBucket
        ? restoreFromBucket({ ...wish, proxySettings: parseProxySettings(env), name: from ?? null }, signal)
        : restoreHere({ ...wish, file: resolve(from ?? '') }, signal);
    });
    if ('changes' in restored) say(replayWords(restored));
    if (options.json) process.stdout.write(`${JSON.stringify(restored)}\n`);
    if (!takesOver) say('held as a copy: it does nothing outwards until "quorate cluster take-over"');
    say(
      `restored: generation ${restored.generation}, revision ${restored.revision}\nstart it: ${(await unitState()) === 'absent' ? `quorated serve --config ${configPathOf(options)}` : 'systemctl start quorated'}`,
    );
  } finally {
    await lock.release();
  }
};

const replayWords = ({ snapshot, changes: { segments, upToRevision, completeAt, stopped } }: RestoredFromBucket): string =>
  `${snapshot} and ${segments} segments, up to revision ${upToRevision}: everything that was acknowledged before ${completeAt} is there` +
  (stopped === null ? '' : `\nwarning: the copy goes further, and that could not be used: ${stopped}`);

/** Nobody at the terminal: then it is a copy until somebody says otherwise. */
const askWhetherItTakesOver = (): Promise<boolean> =>
  askYesOrNo(
    'Is the cluster that the snapshot is from gone for good, and does this one take its place? Then its jobs, schedules and copies begin at once.\nElse it is held as a copy until you say so. [y/N] ',
  );
