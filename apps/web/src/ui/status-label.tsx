import type { LucideIcon } from 'lucide-react';
import type { ReactNode } from 'react';
import { TONE_STYLES, type Tone } from './tone';

type StatusLabelProps = {
  readonly tone: Tone;
  readonly icon?: LucideIcon;
  readonly pill?: boolean;
  /** Hides the icon. Use this when the icon is already shown nearby. */
  readonly iconless?: boolean;
  readonly children: ReactNode;
};

/** A colored status label with an icon. Set `pill` for a label that is displayed on its own. */
export const StatusLabel = ({ tone, icon, pill = false, iconless = false, children }: StatusLabelProps) => {
  const style = TONE_STYLES[tone];
  const Icon = icon ?? style.icon;
  const pillClasses = pill ? `rounded-full border px-2 py-0.5 text-xs ${style.fill} ${style.edge}` : '';
  return (
    <span
      className={`inline-flex items-center gap-1.5 align-top font-medium whitespace-nowrap ${style.text} ${pillClasses}`}
    >
      {!iconless && <Icon aria-hidden className={pill ? 'size-3.5 shrink-0' : 'size-4 shrink-0'} />}
      {children}
    </span>
  );
};
