import type { VerifyAuditOutput } from '@quorate/core/api/audit';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import type { ApiFailure } from '../../lib/api-failure';
import type { Change } from '../../lib/use-change';
import { Notice } from '../../ui/notice';
import { verifyWords } from './verify-words';

type AuditReportsProps = {
  readonly verify: Change<undefined, VerifyAuditOutput>;
  readonly exportFailure: ApiFailure | null;
};

/** What came of verifying and exporting. */
export const AuditReports = ({ verify, exportFailure }: AuditReportsProps) => {
  const { readObstacle } = useFrame();
  const verdict = verify.data && !verify.isPending ? verifyWords(verify.data) : null;
  if (verdict === null && verify.failure === null && exportFailure === null) return null;
  return (
    <div className="flex flex-col gap-3 border-b border-line p-4">
      {verdict && (
        <Notice tone={verdict.tone} role={verdict.tone === 'critical' ? 'alert' : 'status'} title={verdict.title}>
          <p>{verdict.text}</p>
          {verify.data?.lastHash && (
            <p className="font-mono text-xs wrap-anywhere text-soft">Latest hash: {verify.data.lastHash}</p>
          )}
        </Notice>
      )}
      {verify.failure && (
        <FailureNotice failure={verify.failure} hint={readObstacle} what="Failed to verify the audit log" />
      )}
      {exportFailure && (
        <FailureNotice failure={exportFailure} hint={readObstacle} what="Failed to export the audit log" />
      )}
    </div>
  );
};
