-- The views and virtual tables among the given words.
SELECT 'view', name FROM sqlite_master
WHERE instr(lower(?), lower(name)) > 0 AND (type = 'view' OR (type = 'table' AND rootpage = 0))
