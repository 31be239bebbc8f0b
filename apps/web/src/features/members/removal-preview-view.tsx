import type { RemovalPreview } from '@quorate/core/api/cluster';
import type { Tone } from '../../ui/tone';
import { ToneMark } from '../../ui/tone-mark';
import { QuorumChange } from './quorum-change';

const verdicts = {
  safe: { tone: 'ok', words: 'Safe' },
  unsafe: { tone: 'warning', words: 'Unsafe' },
  refused: { tone: 'critical', words: 'Not allowed' },
} as const satisfies Record<RemovalPreview['verdict'], { readonly tone: Tone; readonly words: string }>;

/** Tolerance before and after, the verdict, and what will be true afterwards: all as the daemon says it. */
export const RemovalPreviewView = ({ preview }: { readonly preview: RemovalPreview }) => {
  const verdict = verdicts[preview.verdict];
  return (
    <div className="flex flex-col gap-4">
      <QuorumChange before={preview.before} after={preview.after} />
      <div className="flex flex-col gap-2">
        <div role="status" aria-label="Safety check">
          <ToneMark tone={verdict.tone} pill>
            {verdict.words}
          </ToneMark>
        </div>
        <ul aria-label="Consequences" className="flex list-disc flex-col gap-1 pl-4 marker:text-faint">
          {preview.consequences.map((line) => (
            <li key={line}>{line}</li>
          ))}
        </ul>
      </div>
    </div>
  );
};
