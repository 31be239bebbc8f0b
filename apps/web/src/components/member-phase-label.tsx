import type { Member, MemberPhase } from '@quorate/core/cluster/member';
import { CircleDashed, CirclePause, CircleX, Hourglass, type LucideIcon, RefreshCw } from 'lucide-react';
import { StatusLabel } from '../ui/status-label';
import type { Tone } from '../ui/tone';

type PhaseStyle = { readonly tone: Tone; readonly label: string; readonly icon?: LucideIcon };

export const MEMBER_PHASE_STYLES = {
  ready: { tone: 'ok', label: 'Ready' },
  slow: { tone: 'warning', label: 'Slow', icon: Hourglass },
  'catching-up': { tone: 'info', label: 'Catching up', icon: RefreshCw },
  stalled: { tone: 'warning', label: 'Stalled', icon: CirclePause },
  unstarted: { tone: 'neutral', label: 'Not started', icon: CircleDashed },
  unreachable: { tone: 'critical', label: 'Unreachable', icon: CircleX },
} as const satisfies Record<MemberPhase, PhaseStyle>;

export const MemberPhaseLabel = ({ member }: { readonly member: Pick<Member, 'phase'> }) => {
  const style: PhaseStyle = MEMBER_PHASE_STYLES[member.phase];
  return (
    <StatusLabel tone={style.tone} icon={style.icon}>
      {style.label}
    </StatusLabel>
  );
};
