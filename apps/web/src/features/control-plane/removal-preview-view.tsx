import type { RemovalPreview } from '@quorate/core/cluster/reports';
import { Consequences } from '../../components/consequences';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { QuorumChange } from './quorum-change';

const VERDICT_DISPLAY = {
  safe: { tone: 'ok', label: 'Safe' },
  unsafe: { tone: 'warning', label: 'Unsafe' },
  refused: { tone: 'critical', label: 'Not allowed' },
} as const satisfies Record<RemovalPreview['verdict'], { readonly tone: Tone; readonly label: string }>;

/**
 * Shows the daemon's preview of a removal: the failure tolerance before and after, the verdict and the consequences.
 */
export const RemovalPreviewView = ({ preview }: { readonly preview: RemovalPreview }) => {
  const verdict = VERDICT_DISPLAY[preview.verdict];
  return (
    <div className="flex flex-col gap-4">
      <QuorumChange before={preview.before} after={preview.after} />
      <div className="flex flex-col gap-2">
        <div role="status" aria-label="Safety check">
          <StatusLabel tone={verdict.tone} pill>
            {verdict.label}
          </StatusLabel>
        </div>
        <Consequences lines={preview.consequences} />
      </div>
    </div>
  );
};
