import type { ReactNode } from 'react';
import { BrandMark } from '../../components/brand-mark';

type GateScreenProps = {
  readonly title: string;
  readonly description: ReactNode;
  readonly footnote?: ReactNode;
  readonly children: ReactNode;
};

/** The centered full-page layout of the screens that appear before the dashboard, such as sign-in and setup. */
export const GateScreen = ({ title, description, footnote, children }: GateScreenProps) => (
  <main id="main" className="grid min-h-dvh place-items-center p-4">
    <div className="flex w-full max-w-md flex-col gap-6">
      <div className="flex items-center gap-3">
        <BrandMark className="size-9" />
        <div>
          <h1 className="text-xl font-semibold tracking-tight">{title}</h1>
          <p className="text-soft">{description}</p>
        </div>
      </div>
      {children}
      {footnote && <div className="flex flex-col gap-2 text-xs text-faint">{footnote}</div>}
    </div>
  </main>
);
