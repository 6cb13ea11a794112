/** A build replaces this file by one with the compressed text, since every broker holds it in memory. */
import html from "./bundle.html" with { type: "text" };

export const HTML: string = html;
