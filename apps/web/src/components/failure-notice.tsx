import { type ApiFailure, readFailure } from '../lib/api-failure';
import { CopyButton } from '../ui/copy-button';
import { Notice } from '../ui/notice';
import { DocumentLink } from './document-link';
import { useFrame } from './frame';

type FailureNoticeProps = {
  readonly failure: ApiFailure;
  /** What did not succeed: "The events could not be read". */
  readonly what: string;
  /** `critical` for something the reader asked for; `warning` for a part of the page that could not be read. */
  readonly tone?: 'critical' | 'warning';
  /** What to do, where the page knows better than the answer did. */
  readonly hint?: string | null;
};

/** Shows an error: what failed, why, and what to do. A change that may have been applied is shown as unknown instead. */
export const FailureNotice = ({ failure, what, tone = 'critical', hint = null }: FailureNoticeProps) => {
  if (failure.outcome !== undefined) return <UnknownOutcomeNotice failure={failure} />;
  return (
    <Notice tone={tone} role={tone === 'critical' ? 'alert' : 'status'} title={what}>
      <p>
        {failure.message} <span className="text-soft">{hint ?? failure.hint}</span>
      </p>
      <FailureFacts failure={failure} />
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
      <FailureFacts failure={failure} />
    </Notice>
  );
};

type ReadFailureProps = {
  /** Whatever the call threw; null: nothing. */
  readonly error: unknown;
  /** What was to be read: "The events". */
  readonly what: string;
  /** What an earlier answer brought is still there. */
  readonly isShown?: boolean;
};

/** A part of the page that etcd must confirm and that could not be read: why, and when it can be. Nothing while there is no error. */
export const ReadFailure = ({ error, what, isShown = false }: ReadFailureProps) => {
  const { readObstacle } = useFrame();
  if (error === null) return null;
  return (
    <FailureNotice
      tone="warning"
      hint={readObstacle}
      failure={readFailure(error)}
      what={`${what} could not be ${isShown ? 'refreshed' : 'loaded'}`}
    />
  );
};

/** The code, which leads to all that is known of it, and the request id, for a bug report. */
export const FailureFacts = ({ failure }: { readonly failure: ApiFailure }) => (
  <p className="flex flex-wrap items-center gap-x-3 font-mono text-xs text-soft">
    <DocumentLink to={`reference/errors#${failure.code}`} className="underline underline-offset-4">
      {failure.code}
    </DocumentLink>
    {failure.requestId !== '' && (
      <span className="inline-flex items-center gap-1">
        Request ID {failure.requestId}
        <CopyButton text={failure.requestId} what="request ID" />
      </span>
    )}
  </p>
);
