import { useQuery, useQueryClient } from '@tanstack/react-query';
import { lostSecretAdvice } from '../lib/lost-secret';
import { dismissChange, type UnconfirmedChange, unconfirmedChangesQuery } from '../lib/unconfirmed-changes';
import { Button } from '../ui/button';
import type { Tone } from '../ui/tone';
import { StatusMessage } from './status-line';

/** Shows the result of each change whose dialog was closed while its outcome was unknown. */
export const UnconfirmedChangesBanner = () => {
  const queryClient = useQueryClient();
  const changes = useQuery(unconfirmedChangesQuery).data ?? [];
  return changes.map((change) => {
    const { tone, title, text } = describeChange(change);
    const dismiss = change.result !== 'checking' && (
      <Button size="small" onClick={() => dismissChange(queryClient, change.idempotencyKey)}>
        Dismiss
      </Button>
    );
    return (
      <StatusMessage
        topic="change"
        key={change.idempotencyKey}
        tone={tone}
        role="status"
        title={title}
        actions={dismiss}
      >
        <p className="wrap-anywhere">{text}</p>
      </StatusMessage>
    );
  });
};

/** Returns the status message for a change. */
export const describeChange = ({
  procedure,
  result,
}: UnconfirmedChange): { readonly tone: Tone; readonly title: string; readonly text: string } => {
  const change = `Your earlier change (audit log action ${procedure})`;
  if (result === 'checking')
    return {
      tone: 'warning',
      title: 'Result unknown, checking…',
      text: `${change} is not confirmed yet. Keep this browser tab open to see the result.`,
    };
  if (result === 'applied') {
    const advice = lostSecretAdvice(procedure);
    if (advice !== null) return { tone: 'warning', title: 'Change applied', text: `${change} was applied. ${advice}` };
    return { tone: 'ok', title: 'Change applied', text: `${change} was applied.` };
  }
  if (result.outcome !== undefined)
    return {
      tone: 'warning',
      title: 'Result unknown',
      text: `${change} may have been applied. Check the audit log before you repeat it.`,
    };
  return {
    tone: 'critical',
    title: 'Change not applied',
    text: `${change} was rejected. ${result.message} ${result.hint}`,
  };
};
