export * from "../../storage/offset_ranges.ts";
