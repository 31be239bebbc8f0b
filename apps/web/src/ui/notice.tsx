import type { LucideIcon } from 'lucide-react';
import type { ReactNode } from 'react';
import { TONE_STYLES, type Tone } from './tone';

type NoticeProps = {
  readonly tone: Tone;
  /** Overrides the tone's default icon. */
  readonly icon?: LucideIcon;
  readonly title: ReactNode;
  /**
   * `alert` interrupts a screen reader and `status` waits until it is idle. Omit the role for a notice that is present
   * when the page loads.
   */
  readonly role?: 'alert' | 'status';
  readonly actions?: ReactNode;
  readonly children?: ReactNode;
};

/** An inline message box with an icon, a title and optional actions. */
export const Notice = ({ tone, icon, title, role, actions, children }: NoticeProps) => {
  const style = TONE_STYLES[tone];
  const Icon = icon ?? style.icon;
  return (
    <div role={role} className={`flex items-start gap-3 rounded-lg border px-3.5 py-3 ${style.fill} ${style.edge}`}>
      <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 ${style.text}`} />
      <div className="flex min-w-0 grow flex-col gap-1">
        <div className={`font-semibold ${style.text}`}>{title}</div>
        {children}
      </div>
      {actions && <div className="flex shrink-0 items-center gap-2">{actions}</div>}
    </div>
  );
};
