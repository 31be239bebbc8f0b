import { useEffect } from 'react';

/**
 * Sets the document title, and sets it again if Next.js overwrites it with the exported HTML's title after mounting.
 */
export const useDocumentTitle = (title: string): void => {
  useEffect(() => {
    const write = (): void => {
      if (document.title !== title) document.title = title;
    };
    write();
    const observer = new MutationObserver(write);
    observer.observe(document.head, { childList: true, subtree: true, characterData: true });
    return () => observer.disconnect();
  }, [title]);
};
