/**
 * A placeholder for content that is loading. Set its size with classes. It is hidden from screen readers, so the parent
 * must announce the loading state.
 */
export const Skeleton = ({ className }: { readonly className: string }) => (
  <div aria-hidden className={`rounded-md bg-raised motion-safe:animate-pulse ${className}`} />
);
