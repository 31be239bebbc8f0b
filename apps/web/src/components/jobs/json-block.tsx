import { CopyButton } from '../../ui/copy-button';
import { pretty } from './job-draft';

/** A value as formatted JSON, to be read and carried elsewhere. */
export const JsonBlock = ({ label, value }: { readonly label: string; readonly value: unknown }) => {
  const text = pretty(value);
  return (
    <div
      role="group"
      aria-label={label}
      className="flex items-start gap-1 rounded-md border border-line bg-raised pr-1.5"
    >
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a region that scrolls must be reachable with the keyboard */}
      <pre
        tabIndex={0}
        className="max-h-72 min-w-0 grow overflow-y-auto py-2 pl-3 font-mono text-xs leading-5 whitespace-pre-wrap wrap-anywhere"
      >
        {text}
      </pre>
      <div className="pt-1.5">
        <CopyButton text={text} what={label.toLowerCase()} />
      </div>
    </div>
  );
};
