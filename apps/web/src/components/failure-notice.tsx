// Components that display failed API calls.

import { type ApiFailure, toApiFailure } from '../lib/api-failure';
import { CopyButton } from '../ui/copy-button';
import { Notice } from '../ui/notice';
import { DocumentLink } from './document-link';
import { usePageContext } from './page-context';
import { TextWithTimes } from './text-with-times';

type FailureNoticeProps = {
  readonly failure: ApiFailure;
  /** The title that names the failed operation, such as "Failed to load the events". */
  readonly errorTitle: string;
  /** Use `critical` for an action that the user started, and `warning` for data that failed to load. */
  readonly tone?: 'critical' | 'warning';
  /** Overrides the error's hint. */
  readonly hint?: string | null;
};

/**
 * Shows an error: what failed, why, and what to do. A change that may have been applied is shown as having an unknown
 * result.
 */
export const FailureNotice = ({ failure, errorTitle, tone = 'critical', hint = null }: FailureNoticeProps) => {
  if (failure.outcome !== undefined) return <UnknownOutcomeNotice failure={failure} />;
  return (
    <Notice tone={tone} role={tone === 'critical' ? 'alert' : 'status'} title={errorTitle}>
      <p>
        <TextWithTimes text={failure.message} steps={failure.steps} />{' '}
        <span className="text-soft">{hint ?? <TextWithTimes text={failure.hint} steps={failure.steps} />}</span>
      </p>
      <FailureDetails failure={failure} />
    </Notice>
  );
};

const UnknownOutcomeNotice = ({ failure }: { readonly failure: ApiFailure }) => {
  const isChecking = failure.outcome === 'checking';
  return (
    <Notice tone="warning" role="alert" title={isChecking ? 'Result unknown, checking…' : 'Result unknown'}>
      <p>{failure.message}</p>
      <p className="text-soft">
        {isChecking
          ? 'The dashboard resends the change until the cluster confirms it, and the change is applied only once. Closing the dialog or opening another page does not cancel the change.'
          : 'The change may have been applied. Check the audit log, or submit the same values again. Resubmitting does not apply the change twice.'}
      </p>
      <FailureDetails failure={failure} />
    </Notice>
  );
};

type ReadFailureProps = {
  /** The query's error, or null if there is none. */
  readonly error: unknown;
  /** The name of the data, as the subject of a sentence, such as "The events". */
  readonly subject: string;
  /** Whether data from an earlier response is still displayed. */
  readonly hasStaleData?: boolean;
};

/**
 * Shows why a query failed and, if quorum is lost, when the data will be available again. Renders nothing if there is
 * no error.
 */
export const ReadFailure = ({ error, subject, hasStaleData = false }: ReadFailureProps) => {
  const { readBlockedReason } = usePageContext();
  if (error === null) return null;
  return (
    <FailureNotice
      tone="warning"
      hint={readBlockedReason}
      failure={toApiFailure(error)}
      errorTitle={`${subject} could not be ${hasStaleData ? 'refreshed' : 'loaded'}`}
    />
  );
};

/** Shows the error code, linked to its documentation, and the request ID for bug reports. */
export const FailureDetails = ({ failure }: { readonly failure: ApiFailure }) => (
  <p className="flex flex-wrap items-center gap-x-3 font-mono text-xs text-soft">
    <DocumentLink to={`reference/errors#${failure.code}`} className="underline underline-offset-4">
      {failure.code}
    </DocumentLink>
    {failure.requestId !== '' && (
      <span className="inline-flex items-center gap-1">
        Request ID {failure.requestId}
        <CopyButton text={failure.requestId} description="request ID" />
      </span>
    )}
  </p>
);
