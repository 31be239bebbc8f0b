import { CopyButton } from '../../ui/copy-button';
import { formatJson } from './job-draft';

/** Shows a value as formatted JSON, with a copy button. */
export const JsonBlock = ({ label, value }: { readonly label: string; readonly value: unknown }) => {
  const text = formatJson(value);
  return (
    <div
      role="group"
      aria-label={label}
      className="flex items-start gap-1 rounded-md border border-line bg-raised pr-1.5"
    >
      <pre
        // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable by keyboard
        tabIndex={0}
        className="max-h-72 min-w-0 grow overflow-y-auto py-2 pl-3 font-mono text-xs leading-5 whitespace-pre-wrap wrap-anywhere"
      >
        {text}
      </pre>
      <div className="pt-1.5">
        <CopyButton text={text} description={label.toLowerCase()} />
      </div>
    </div>
  );
};
