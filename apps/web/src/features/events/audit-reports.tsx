import type { VerifyAuditOutput } from '@quorate/core/audit/chain';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import type { ApiFailure } from '../../lib/api-failure';
import type { ApiMutation } from '../../lib/use-api-mutation';
import { Notice } from '../../ui/notice';
import { AUDIT_CLASS_LABELS } from './audit-filter';
import { describeVerification } from './describe-verification';

type AuditReportsProps = {
  readonly verify: ApiMutation<undefined, VerifyAuditOutput>;
  readonly exportFailure: ApiFailure | null;
};

/** Shows the result of the audit log verification and any export error. */
export const AuditReports = ({ verify, exportFailure }: AuditReportsProps) => {
  const { readBlockedReason } = usePageContext();
  const verdict = verify.data && !verify.isPending ? describeVerification(verify.data) : null;
  if (verdict === null && verify.failure === null && exportFailure === null) return null;
  return (
    <div className="flex flex-col gap-3 border-b border-line p-4">
      {verdict && (
        <Notice tone={verdict.tone} role={verdict.tone === 'critical' ? 'alert' : 'status'} title={verdict.title}>
          <p>{verdict.text}</p>
          {verify.data?.chains.map(
            ({ class: name, lastHash }) =>
              lastHash && (
                <p key={name} className="font-mono text-xs wrap-anywhere text-soft">
                  {name === 'security' ? 'Latest hash' : AUDIT_CLASS_LABELS[name]}: {lastHash}
                </p>
              ),
          )}
        </Notice>
      )}
      {verify.failure && (
        <FailureNotice failure={verify.failure} hint={readBlockedReason} errorTitle="Failed to verify the audit log" />
      )}
      {exportFailure && (
        <FailureNotice failure={exportFailure} hint={readBlockedReason} errorTitle="Failed to export the audit log" />
      )}
    </div>
  );
};
