/**
 * Declares for every built-in job kind when its effect becomes final. A new kind does not compile until it has an entry
 * here, and a test requires a row in docs/guides/tasks.md.
 */
import { type BuiltInKind, builtInRule, canRetryKind } from './built-in-kinds';
import type { JobPhase } from './phase';

type CommitPoint =
  /** The handler calls `commit` before its first irreversible step, and the kind declares how it is undone. */
  | 'commit'
  /** The job only reads, or maintains copies and caches in steps that are each complete. It can stop at any time. */
  | 'nothing-to-undo'
  /** A user's command or web service has the effects, so Quorate can stop the job but cannot undo them. */
  | 'user-defined';

export const COMMIT_POINTS = {
  'http.request': 'user-defined',
  'command.run': 'user-defined',
  'maintenance.compact': 'commit',
  'maintenance.defragment': 'nothing-to-undo',
  'backup.snapshot': 'commit',
  'backup.verify': 'nothing-to-undo',
  'backup.fetch': 'nothing-to-undo',
  'backup.site-upload': 'nothing-to-undo',
  'backup.site-restore': 'commit',
  'storage-pool.scan': 'nothing-to-undo',
  'image.import': 'commit',
  'image.fetch': 'commit',
  'image.copy': 'nothing-to-undo',
  'image.delete': 'commit',
  'vm.create': 'commit',
  'vm.clone': 'commit',
  'vm.restore': 'commit',
  'vm.restore-in-place': 'commit',
  'vm.recover': 'commit',
  'vm.import': 'commit',
  'vm.replace': 'commit',
  'vm.start': 'commit',
  'vm.stop': 'commit',
  'vm.reboot': 'commit',
  'vm.reset': 'commit',
  'vm.pause': 'commit',
  'vm.resume': 'commit',
  'vm.cloud-init': 'commit',
  'vm.edit': 'commit',
  'vm.resize': 'commit',
  'vm.add-disk': 'commit',
  'vm.replace-disk': 'commit',
  'vm.delete-disk': 'commit',
  'vm.snapshot': 'commit',
  'vm.revert': 'commit',
  'vm.delete-snapshot': 'commit',
  'vm.migrate': 'commit',
  'vm.delete': 'commit',
  'vm.backup-policy': 'commit',
  'vm.backup': 'commit',
  'vm.backup-verify': 'nothing-to-undo',
  'vm.backup-scan': 'nothing-to-undo',
  'vm.backup-check': 'nothing-to-undo',
  'vm.backup-scrub': 'nothing-to-undo',
  'vm.backup-prune': 'nothing-to-undo',
  'vm.backup-change-password': 'commit',
  'vm.backup-copy': 'commit',
  'vm.backup-delete': 'commit',
} as const satisfies Record<BuiltInKind, CommitPoint>;

/** The kinds whose handlers commit. */
export type CommittingKind = {
  [Kind in BuiltInKind]: (typeof COMMIT_POINTS)[Kind] extends 'commit' ? Kind : never;
}[BuiltInKind];

/** Returns true if jobs of this kind either commit or are undone. Returns false for the kinds of external workers. */
export const hasCommitPoint = (kind: string): boolean => COMMIT_POINTS[kind as BuiltInKind] === 'commit';

/** Like `canRetryKind`, but also false for a canceled job whose request was undone together with the job. */
export const canRetryJob = ({ kind, phase }: { readonly kind: string; readonly phase: JobPhase }): boolean =>
  canRetryKind(kind) && !(phase === 'cancelled' && hasCommitPoint(kind) && builtInRule(kind)?.command !== undefined);
