type AnnouncerProps = {
  /** The latest change to announce to screen readers, or an empty string. */
  readonly text: string;
};

/** The page's ARIA live region, which announces cluster changes to screen readers. */
export const Announcer = ({ text }: AnnouncerProps) => (
  <div role="status" aria-live="polite" aria-label="Cluster changes" className="sr-only">
    {text}
  </div>
);
