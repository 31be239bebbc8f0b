import type { RestoreMarker } from '../../lib/restore-marker';
import { Notice } from '../../ui/notice';

/** Explains on the sign-in screen that a restore signed the user out, and which credentials are valid now. */
export const RestoreNotice = ({ marker }: { readonly marker: RestoreMarker }) => (
  <Notice
    tone="info"
    role="status"
    title={
      marker.name === null
        ? 'You were signed out because a restore is being undone'
        : 'You were signed out because the cluster is being restored'
    }
  >
    <p className="wrap-anywhere">
      The operation continues in the background. Sign in with your current password. Your account must also exist in{' '}
      {marker.name === null ? 'the data from before the restore' : `the backup ${marker.name}`}. Sign-in completes as
      soon as Quorate has restarted, and the dashboard then shows the result.
    </p>
  </Notice>
);
