import type { RestoreMark } from '../../lib/restore-memory';
import { Notice } from '../../ui/notice';

/** Why one has to sign in again in the middle of a restore, and with what. */
export const RestoreNotice = ({ mark }: { readonly mark: RestoreMark }) => (
  <Notice
    tone="info"
    role="status"
    title={
      mark.name === null
        ? 'You were signed out because a restore is being undone'
        : 'You were signed out because the cluster is being restored'
    }
  >
    <p className="wrap-anywhere">
      The operation continues in the background. Sign in with the credentials that were valid{' '}
      {mark.name === null ? 'before the restore' : `when the backup ${mark.name} was created`}. Sign-in completes as
      soon as the replicas have restarted, and the dashboard then shows the result.
    </p>
  </Notice>
);
